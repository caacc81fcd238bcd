// What an operator can learn about a running cluster: its clients, their load, and a bug report.

import Foundation
import TestConditions
import Testing

@Suite("Diagnosis", .realTime, .serialized)
struct DiagnosisTests {
    @Test("CLIENT LIST and KILL reach the connections of all reactors, by role")
    func clients() async throws {
        try await TestCluster.with(nodeCount: 1) { cluster in
            var company = try Company(cluster)
            try company.addUser("operator", "--role operator")
            try company.addUser("second", "--role app --app shop")
            // More than one turn visits.
            let shop = try (0..<300).map { _ in try company.connect("shop") }
            let others = try ["second", "blog", "operator"].map { try company.connect($0) }
            let (second, blog, admin) = (others[0], others[1], others[2])
            func lines(_ client: RawClient, _ filter: String = "") throws -> [Substring] {
                try client.ask("CLIENT LIST " + filter)[0].split(separator: "\n")
            }
            #expect(try [second, blog].map { try lines($0).count } == [301, 1])
            #expect(try lines(company.connect("default")).count == 1)
            #expect(try admin.ask("CLIENT KILL MAXAGE 0")[0].hasPrefix("-ERR maxage"))
            try shop[0].ask("SUBSCRIBE news")
            let subscribers = try lines(admin, "TYPE pubsub")
            #expect(subscribers.count == 1)
            for field in ["flags=P", "db=2", "sub=1", "cmd=subscribe", "user=shop", "app=shop"] {
                #expect(subscribers.first?.contains(field) == true, "\(field)")
            }
            let id = try shop[1].ask("CLIENT ID")[0]
            for client in [second, blog] {
                #expect(try client.ask("CLIENT KILL ID \(id)") == ["0"])
            }
            #expect(try shop[2].ask("CLIENT KILL ID \(id)") == ["1"] && shop[1].isClosed())
            #expect(try admin.ask("CLIENT KILL USER shop") == ["299"] && shop[299].isClosed())
            #expect(try admin.ask("CLIENT KILL 192.0.2.1:1") == ["-ERR No such client"])
            let address = try #require(try blog.ask("CLIENT INFO")[0].firstMatch(of: /addr=(\S+)/))
                .1
            #expect(try blog.ask("CLIENT KILL \(address)") == ["OK"] && blog.isClosed())
            #expect(try second.ask("PING") == ["PONG"])
        }
    }

    @Test("the statistics name users and applications, and a report has no secret")
    func report() async throws {
        try await TestCluster.with(settings: [Company.timing]) { cluster in
            var company = try Company(cluster)
            try company.addUser("monitor", "--role monitor")
            let shop = try company.connect("shop")
            try shop.ask("HSET cart-of-alice field \(String(repeating: "v", count: 1_000))")
            let bytes = try #require(Int(try shop.ask("MEMORY USAGE cart-of-alice")[0]))
            #expect(
                try company.tool("apps list --json").contains(#""keys":1,"memoryBytes":\#(bytes),"#)
            )
            let id = try shop.ask("SESSION CREATE alice IP 192.0.2.7")[after: "id"]
            for _ in 0..<200 { try shop.ask("SESSION VALIDATE guess IP 192.0.2.7") }
            let monitor = try company.connect("monitor")
            #expect(
                try monitor.ask("INFO users")[0].contains(
                    /app=shop,requests=204,errors=0,usec=\d+,name=shop/
                )
            )
            #expect(try !shop.ask("INFO users")[0].contains("requests="))

            // Without a majority every request is slow.
            for name in ["n2", "n3"] { try cluster.crash(name) }
            #expect(
                try company.request("/v1/sessions", as: "blog", body: #"{"subject":"alice"}"#)
                    .status == 503
            )
            let slow = try monitor.ask("SLOWLOG GET 1")
            #expect(
                slow.contains("user blog") && slow.contains { $0.hasPrefix("127.0.0.1:") },
                "\(slow)"
            )
            #expect(try !shop.ask("SLOWLOG GET -1").contains("user blog"))

            let file = cluster.data("report.json")
            #expect(try company.tool("report \(file)").contains("1 of 3 nodes answered"))
            try company.tool("report \(file)", exits: 74)
            let text = try String(contentsOfFile: file, encoding: .utf8)
            _ = try JSONSerialization.jsonObject(with: Data(text.utf8))
            for part in [
                "timing.election", "holdfast_app_memory_bytes", #""level":"warning""#,
                "not reachable",
            ] {
                #expect(text.contains(part), "\(part)")
            }
            for part in ["alice", "192.0.2.7", String(id.prefix(22)), cluster.keysPath] {
                #expect(!text.contains(part), "\(part)")
            }
        }
    }
}
