// Tests the text of invitations, and the changes that `invite node` makes in a configuration.

import ClusterConfig
import NodeBasics
import TestKit
import Testing

@testable import HoldfastAdmin

@Suite("Invitations")
struct InvitationTests {
    private var invitation = Invitation(.node, cluster: "7d3a")

    init() { (invitation.configuration, invitation.keys) = ("# größe\nnodes: []\n", ["secret"]) }

    @Test(
        "one survives other line ends, indentation and a banner",
        arguments: ["\n", "\r\n", " \n  "]
    )
    func transport(lineEnd: String) throws {
        let text = (["Welcome"] + invitation.lines + ["bye"]).joined(separator: lineEnd)
        #expect(try Invitation(parsing: text) == invitation)
    }

    @Test("no changed, missing or cut-off byte gives another invitation")
    func damage() {
        let bytes = Array(invitation.lines.joined(separator: "\n").utf8)
        var random = SeededRandom(1)
        for index in bytes.indices {
            var (changed, shorter) = (bytes, bytes)
            changed[index] ^= UInt8.random(in: 1...255, using: &random)
            shorter.remove(at: index)
            for text in [changed, shorter, Array(bytes[..<index])] {
                do {
                    let parsed = try Invitation(parsing: String(decoding: text, as: UTF8.self))
                    #expect(parsed == invitation)
                } catch {
                    #expect(error.exitCode == 65)
                }
            }
        }
    }

    private static let file = """
        cluster-id: 7d3a5c52-93d1-4f0e-9b7e-52d0c1a4a003
        nodes:
        - {name: n1, id: 1, host: 10.0.0.1, cluster-port: 1, standalone-port: 2, peer-port: 3,
           data: /srv/a b, leads: last}

        # Our keys.
        at-rest: {keys-file: keys}

        """

    private func changed(_ text: String, _ change: (inout NodeList) throws -> Void) throws -> String
    {
        var list = NodeList(try ClusterConfiguration(yaml: text, file: "c"), highestID: 6)
        try change(&list)
        return try list.written(into: text, path: "c")
    }

    @Test("a new or replaced node gets an unused id, once, and the other sections stay")
    func nodes() throws {
        func change(_ list: inout NodeList) throws {
            #expect(try list.add(host: "db2.example.com", name: nil, zone: nil, data: nil) == "n7")
            try list.replace("n1", host: "10.0.0.9", zone: nil, data: nil)
        }
        let text = try changed(Self.file, change)
        let nodes = try ClusterConfiguration(yaml: text, file: "c").nodes
        #expect(
            nodes.map { "\($0.name) \($0.number) \($0.host)" } == [
                "n7 7 db2.example.com", "n1 8 10.0.0.9",
            ]
        )
        #expect(
            nodes.map(\.listen) == ["0.0.0.0", nil] && nodes.map(\.leadsLast) == [false, true]
        )
        #expect(nodes.allSatisfy { $0.joins && $0.dataDirectory == "/srv/a b" })
        #expect(text.hasSuffix("\n\n# Our keys.\nat-rest: {keys-file: keys}\n"))
        #expect(try changed(text, change) == text)
    }

    @Test("a member's host is not added again")
    func member() {
        #expect(throws: FatalReason.self) {
            try changed(Self.file) {
                _ = try $0.add(host: "10.0.0.1", name: nil, zone: nil, data: nil)
            }
        }
    }
}
