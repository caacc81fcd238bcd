// Tests the sample application over real HTTP, on a cluster: log in on two devices, list both, log
// out on one and everywhere, and what happens without a quorum.

import ClusterConfig
import Foundation
import FoundationNetworking
import HoldfastServer
import TestConditions
import Testing

@Suite("The sample application", .realTime)
struct ExampleTests {
    /// A browser that keeps one cookie.
    private struct Browser {
        /// A session that stores no cookies itself.
        private static let network = {
            let configuration = URLSessionConfiguration.ephemeral
            configuration.httpCookieStorage = nil
            configuration.httpShouldSetCookies = false
            return URLSession(configuration: configuration)
        }()

        let port: Int
        let agent: String
        var cookie: String?

        /// Sends a request. Returns the status and the body.
        mutating func ask(
            _ method: String,
            _ path: String,
            _ body: String? = nil
        ) async throws -> (status: Int, body: Data) {
            let url = try #require(URL(string: "http://127.0.0.1:\(port)/\(path)"))
            var request = URLRequest(url: url, timeoutInterval: 30)
            request.httpMethod = method
            request.httpShouldHandleCookies = false
            request.setValue(agent, forHTTPHeaderField: "User-Agent")
            request.setValue(cookie, forHTTPHeaderField: "Cookie")
            if let body {
                request.httpBody = Data(body.utf8)
                request.setValue("application/json", forHTTPHeaderField: "Content-Type")
            }
            let (data, response) = try await Self.network.data(for: request)
            let answer = try #require(response as? HTTPURLResponse)
            if let given = answer.value(forHTTPHeaderField: "Set-Cookie") {
                let words = given.split(separator: ";").map {
                    $0.trimmingCharacters(in: .whitespaces)
                }
                #expect(Set(words).isSuperset(of: ["HttpOnly", "SameSite=Lax", "Path=/"]))
                #expect(answer.value(forHTTPHeaderField: "Cache-Control") == "no-store")
                cookie = words.contains("Max-Age=0") ? nil : words.first
            }
            return (answer.statusCode, data)
        }
    }

    private struct Device: Decodable {
        var device: String
        var agent: String
        var isThisOne: Bool
    }

    private func withApplication(
        _ body: (TestCluster, Browser, Browser) async throws -> Void
    ) async throws {
        try await TestCluster.with(spareCount: 1) { cluster in
            // Uses a port of a node that is never started.
            let port = try #require(cluster.grown.nodes.last).clusterPort
            let nodes = cluster.configuration.nodes.map { "\($0.host):\($0.clusterPort)" }
            let application = NodeProcess()
            try application.start(
                [],
                log: cluster.directory + "/example.log",
                program: "devices-example",
                environment: [
                    "HOLDFAST_NODES": nodes.joined(separator: ","), "PORT": "\(port)",
                ]
            )
            defer { application.end(by: SIGKILL) }
            var probe = Browser(port: port, agent: "probe")
            try await cluster.wait { (try? await probe.ask("GET", "devices"))?.status == 401 }
            // On a busy machine, the first calls may exceed the middleware's deadline.
            try await cluster.wait {
                try await probe.ask("POST", "login", #"{"user": "probe"}"#).status == 204
            }
            try await body(
                cluster,
                Browser(port: port, agent: "Firefox"),
                Browser(port: port, agent: "Phone")
            )
        }
    }

    @Test("login, devices, logout, logout everywhere")
    func life() async throws {
        try await withApplication { cluster, laptop, phone in
            var (laptop, phone) = (laptop, phone)
            // An id that an attacker has planted is not adopted.
            laptop.cookie =
                "session=AAAAAAAAAAAAAAAAAAADxr.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAACnB"
            let planted = laptop.cookie
            let login = #"{"user": "alice", "device": "laptop"}"#
            #expect(try await laptop.ask("POST", "login", login).status == 204)
            #expect(laptop.cookie != planted)
            let other = #"{"user": "alice", "device": "phone"}"#
            #expect(try await phone.ask("POST", "login", other).status == 204)
            let leader = try await cluster.leader(of: "alice")
            try cluster.crash(leader)
            let list = try await laptop.ask("GET", "devices")
            let devices = try JSONDecoder().decode([Device].self, from: list.body)
            #expect(devices.map(\.device) == ["laptop", "phone"])
            #expect(devices.map(\.agent) == ["Firefox", "Phone"])
            #expect(devices.map(\.isThisOne) == [true, false])
            let first = laptop.cookie
            #expect(try await laptop.ask("POST", "login", login).status == 204)
            #expect(laptop.cookie != first, "a login gives a new id")
            var thief = laptop
            thief.cookie = first
            #expect(try await thief.ask("GET", "devices").status == 401)
            #expect(try await phone.ask("POST", "logout").status == 204)
            #expect(phone.cookie == nil)
            #expect(try await phone.ask("GET", "devices").status == 401)
            #expect(try await phone.ask("POST", "login", other).status == 204)
            #expect(try await phone.ask("POST", "logout-everywhere").status == 204)
            #expect(try await laptop.ask("GET", "devices").status == 401)
        }
    }

    @Test("without a quorum the reply is 503, and nobody is logged out")
    func noQuorum() async throws {
        try await withApplication { cluster, laptop, _ in
            var laptop = laptop
            #expect(try await laptop.ask("POST", "login", #"{"user": "bob"}"#).status == 204)
            for name in cluster.names.dropFirst() { try cluster.crash(name) }
            #expect(try await laptop.ask("GET", "devices").status == 503)
            #expect(laptop.cookie != nil)
        }
    }
}
