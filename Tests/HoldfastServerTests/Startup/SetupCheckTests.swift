// Tests the warnings of a node about its own set-up.

import ClusterConfig
import Foundation
import Sealing
import TestKit
import Testing
import Transport

@testable import HoldfastServer
@testable import NodeStorage

@Suite("The set-up of a node")
struct SetupCheckTests {
    private static let node =
        "{name: n1, id: 1, host: 127.0.0.1, cluster-port: 1, standalone-port: 2, peer-port: 3}"

    private func text(_ lines: String, keys: String) -> String {
        "cluster-id: \(UUID())\nat-rest: {keys-file: \(keys)}\nnodes: [\(Self.node)]\n\(lines)"
    }

    private func warnings(_ lines: String = "", data: String = "/absent/data") throws -> [String] {
        let configuration = try ClusterConfiguration(
            yaml: text(lines, keys: "/absent/keys"),
            file: "c"
        )
        let (log, options) = (
            RecordedLog(), NodeOptions(config: "c", node: nil, data: data, joins: false)
        )
        let setup = SetupCheck(options, configuration.nodes[0], data, NodeKeys(.none), .none, nil)
        log.logger.warnOfSetup { setup.checkSettings(configuration, &$0) }
        return log.all(with: " ")
    }

    @Test("a usual one has no warning, also with all private networks as proxies")
    func usual() throws {
        let gateway =
            "{rotate: on, trusted-proxies: [10.0.0.0/8, 'fc00::/7'], public-url: 'https://a'}"
        #expect(try warnings("gateway: \(gateway)") == [])
    }

    @Test(
        "each risk has one",
        arguments: [
            ("", "/dev/shm/absent/data", "in memory"),
            ("", "/absent", "keys file is in the data directory"),
            ("gateway: {trusted-proxies: [128.0.0.0/1]}", "/data", "nearly everybody"),
            ("gateway: {trusted-proxies: ['::/0']}", "/data", "nearly everybody"),
            ("gateway: {rotate: on, cookie: id}", "/data", "locks the browser out"),
            ("gateway: {rotate: on, cookie-attributes: Path=/; Secure}", "/data", "HttpOnly"),
            ("gateway: {public-url: 'http://a'}", "/data", "unencrypted"),
        ]
    )
    func risk(lines: String, data: String, words: String) throws {
        #expect(try warnings(lines, data: data).count { $0.contains(words) } == 1)
    }
}
