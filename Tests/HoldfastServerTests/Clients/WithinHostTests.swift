import HoldfastTLS
import NIOCore
import NIOEmbedded
import Testing

@Suite("Connections within one machine")
struct WithinHostTests {
    private func isWithinHost(_ remote: String?, at local: String? = "10.0.0.1") throws -> Bool {
        let channel = EmbeddedChannel()
        channel.localAddress = try local.map { try SocketAddress(ipAddress: $0, port: 7_101) }
        channel.remoteAddress = try remote.map { try SocketAddress(ipAddress: $0, port: 50_000) }
        return channel.isWithinHost
    }

    @Test(
        "a client is on the node's machine if its address is the node's or a loopback address",
        arguments: ["127.0.0.1", "127.8.0.1", "::1", "::ffff:127.0.0.1", "10.0.0.1"]
    )
    func near(remote: String) throws { #expect(try isWithinHost(remote)) }

    @Test(
        "a client with any other address, or with none, is on another machine",
        arguments: [
            "10.0.0.2", "10.0.0.11", "::ffff:10.0.0.2", "fe80::1", "::", "::11", "127::1", nil,
        ]
    )
    func far(remote: String?) throws {
        #expect(try !isWithinHost(remote))
        #expect(try !isWithinHost(remote, at: nil))
    }
}
