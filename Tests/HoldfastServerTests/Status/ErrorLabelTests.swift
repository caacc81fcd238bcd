// Tests the names under which error replies are counted.

import ClusterConfig
import Foundation
import HoldfastWire
import TestKit
import Testing

@testable import ClusterStatus
@testable import HoldfastServer
@testable import Requests

@Suite("Labels of errors")
struct ErrorLabelTests {
    /// Sends requests, answers the last one as its group would, and returns the output.
    private func run(_ requests: String, answer: RESPValue, _ bench: TestNode) throws -> String {
        bench.receive(requests)
        bench.complete(bench.target(bench.connection.pipeline.front), with: answer)
        return try bench.written()
    }

    @Test(
        "a script's error reaches its client, and counts as SCRIPT",
        arguments: [
            "sess:secret is locked", "OOM x", "NOAUTH x", "NOPERM x", "WRONGPASS x", "ERR x",
            "MOVED 1 h:1", "UNAVAILABLE no leader", "UNAVAILABLE x; the outcome is unknown", "",
        ]
    )
    func script(text: String) throws {
        let bench = try TestNode(peers: [5, 6])
        let output = try run("EVAL return 0\r\n", answer: .array([.error(text)]), bench)
        #expect(output == "-\(text)\r\n")
        #expect(bench.node.report().errors == ["SCRIPT": 1])
        #expect(bench.node.commandReports.map { [$0.failures, $0.rejections] } == [[1, 0]])
    }

    @Test(
        "the server's own OOM counts, also if EXEC reports it as EXECABORT",
        arguments: [
            "EVAL return 0", "MULTI\r\nSET a 1\r\nEXEC", "MULTI\r\nEVAL return 0\r\nEXEC",
        ]
    )
    func memory(requests: String) throws {
        let bench = try TestNode(peers: [5, 6])
        #expect(try run(requests + "\r\n", answer: .error("OOM full"), bench).contains("OOM full"))
        #expect(bench.node.report().errors == ["OOM": 1])
    }

    /// `scripts/check` verifies that the reference has every error of the source.
    @Test("each first word in the reference is a label")
    func reference() throws {
        let page = URL.checkout("docs/reference/errors.md")
        let words = try String(contentsOf: page, encoding: .utf8).split(separator: "\n")
            .filter { $0.hasPrefix("| `") }
            .map { String($0.dropFirst(3).prefix(while: \.isUppercase)) }
        // Only the proxy replies LOADING.
        let others = ["", "SESSION", "SET", "APPEND", "LOADING"]
        #expect(Set(words).subtracting(others) == ErrorLabel.codes)
    }
}
