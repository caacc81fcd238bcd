// Tests that a node which stops leaves no user of a proxy without an answer.

import Foundation
import HoldfastClient
import TestConditions
import Testing

@Suite("The gateway of a node that stops", .realTime)
struct GatewayStopTests {
    @Test("it answers as always, and then takes no more connections")
    func stop() async throws {
        let settings = ["gateway: {trusted-proxies: [127.0.0.1]}"]
        try await TestCluster.withClient(settings: settings) { cluster, client in
            let login = try await client.sessions.create(for: "ann")
            let port = try cluster.httpPort(of: "n1")
            /// The status, or nil if the connection ended without a reply.
            @Sendable func ask() -> Substring? {
                guard let proxy = try? RawClient(port: port) else { return nil }
                proxy.send("GET /auth/nginx HTTP/1.1\r\nHost: n1\r\n")
                proxy.send("Cookie: __Host-session=\(login.token.rawValue)\r\n\r\n")
                return proxy.line()?.split(separator: " ")[1]
            }
            try await cluster.wait { ask() == "200" }
            // A client that does not read its replies delays the end of the node.
            let value = [UInt8](repeating: 120, count: 1 << 20)
            try await client.set("big", value)
            let slow = try RawClient(port: try cluster.port(of: "n1"))
            for _ in 0..<50 { slow.send(command: ["GET", "big"]) }
            let asking = Task.detached {
                var statuses: [Substring] = ["200"]
                while let status = ask() { statuses.append(status) }
                return statuses
            }
            #expect(try cluster.terminate("n1") == 0)
            // On a busy machine a reply may take too long, which is a 503, too, but not five times.
            #expect(await asking.value.suffix(5).contains("200"))
        }
    }
}
