import ClusterConfig
import Fitness
import NIOCore
import PeerWire
import RaftCore
import Testing

@testable import HoldfastServer
@testable import NodeCore

private func node(_ id: UInt64, _ port: Int) -> NodeConfiguration {
    NodeConfiguration(
        name: "n\(id)",
        id: NodeID(id),
        host: "10.0.0.\(id)",
        clusterPort: port,
        standalonePort: port + 1,
        peerPort: port + 2,
        dataDirectory: nil
    )
}

private func member(_ node: NodeConfiguration, _ role: MemberRole = .voter) -> Member {
    Member(id: node.id, role: role, contact: Array(node.contact.utf8))
}

@Suite("Members")
struct MembersTests {
    @Test("a contact contains the addresses of a node, and can be read back")
    func contact() {
        let own = node(3, 7_103)
        #expect(own.contact == "n3 10.0.0.3 7103 7104 7105")
        #expect(NodeConfiguration(NodeID(3), contact: Array(own.contact.utf8)) == own)
    }

    @Test(
        "an invalid contact is refused",
        arguments: [
            "", "n3", "n3 host 1 2", "n3 host 1 2 3 4", "n3  1 2 3", "n3 host 0 2 3",
            "n3 host 1 2 65536", "n3 host 1 2 x", "n3 ho\nst 1 2 3", " n3 host 1 2 3",
            "n3 host 1 2 3 ", String(repeating: "n", count: 600) + " host 1 2 3",
        ]
    )
    func noContact(text: String) {
        #expect(NodeConfiguration(NodeID(3), contact: Array(text.utf8)) == nil)
    }

    @Test("bytes that are not text are not a contact")
    func noText() {
        let bytes: [UInt8] = Array("n3 ho".utf8) + [0xff, 0xfe] + Array("st 1 2 3".utf8)
        #expect(NodeConfiguration(NodeID(3), contact: bytes) == nil)
    }

    @Test("the directory contains the members of all groups, and reports when they change")
    func directory() throws {
        let yaml = """
            cluster-id: 11111111222233334444555555555555
            groups: 2
            at-rest: {encryption: off}
            nodes:
              - {name: n9, id: 9, host: h, cluster-port: 1, standalone-port: 2, peer-port: 3}
            """
        let configuration = try ClusterConfiguration(yaml: yaml, file: "c.yaml")
        let directory = MemberDirectory(configuration: configuration)
        let (one, two) = (node(1, 100), node(2, 200))
        let both = Membership(members: [member(one), member(two)])
        #expect(directory.update(GroupID(0), both))
        #expect(directory.byID == [one.id: one, two.id: two])
        #expect(!directory.update(GroupID(1), both))
        #expect(directory.members == [one, two])
        // A node that left one group is still a member of the other; then it leaves that too.
        let alone = Membership(members: [member(one)], highestID: two.id)
        #expect(!directory.update(GroupID(0), alone))
        #expect(directory.update(GroupID(1), alone))
        #expect(directory.byID == [one.id: one])
        #expect(directory.node(two.id) == nil)
        // A node that is in no group may still be in the configuration.
        #expect(directory.node(NodeID(9))?.host == "h")
        // Its stored client ports are outdated, and its peer port is the same.
        var stored = node(9, 900)
        (stored.host, stored.peerPort) = ("h", 3)
        _ = directory.update(GroupID(0), Membership(members: [member(stored)]))
        #expect(directory.addresses(of: stored.id).map(\.clusterPort) == [1])
        // Its own word counts, unless the ports are translated on the way.
        for (peer, expected) in [(UInt16(3), [7, 8]), (4, [1, 2])] {
            let ports = Notice.Ports(cluster: 7, standalone: 8, peer: peer)
            #expect(directory.announced(ports, by: stored.id))
            #expect(!directory.announced(ports, by: stored.id))
            let current = try #require(directory.node(stored.id))
            #expect([current.clusterPort, current.standalonePort] == expected)
            #expect(directory.newContact(of: member(stored)) == current.contact)
        }
    }

    @Test("clients get the names that the operator's certificate contains")
    func certifiedNames() throws {
        for (setting, expected) in [("", "10.9.9.9"), ("certificate: c, private-key: k", "name")] {
            let yaml = """
                cluster-id: 11111111222233334444555555555555
                at-rest: {keys-file: keys}
                transport: {\(setting)}
                nodes:
                  - {name: n1, id: 1, host: name, cluster-port: 1, standalone-port: 2, peer-port: 3}
                """
            let configuration = try ClusterConfiguration(yaml: yaml, file: "c.yaml")
            let directory = MemberDirectory(configuration: configuration)
            var found = configuration.nodes[0]
            found.host = "10.9.9.9"
            #expect(directory.advertised(found, to: nil).host == expected)
        }
    }

    @Test("a node has the configured address, unless a link has found it elsewhere")
    func moved() throws {
        let lines = (1...2).map { id in
            "  - {name: n\(id), id: \(id), host: new\(id), listen: '::', data: /d, "
                + "cluster-port: 1, standalone-port: 2, peer-port: 3}"
        }
        let yaml =
            "cluster-id: 11111111222233334444555555555555\ngroups: 2\n"
            + "at-rest: {encryption: off}\nnodes:\n" + lines.joined(separator: "\n")
        let configuration = try ClusterConfiguration(yaml: yaml, file: "c.yaml")
        let directory = MemberDirectory(configuration: configuration)
        let (old, new) = (node(1, 100), configuration.nodes[0].address)
        let third = node(3, 300)
        let all = Membership(members: [member(old), member(third)])
        #expect(directory.update(GroupID(1), all))
        #expect(directory.members == [new, third])
        #expect(directory.addresses(of: old.id) == [new, old])
        #expect(!directory.reached(new))
        #expect(!directory.reached(third))
        #expect(directory.reached(old))
        #expect(directory.members == [old, third])
        #expect(directory.node(old.id) == old)
        var edited = new
        edited.host = "10.9.9.9"
        directory.recordEdit([edited])
        #expect(directory.addresses(of: old.id) == [new, old, edited])
        directory.recordEdit([old])
        #expect(directory.addresses(of: old.id).map(\.host) == [new.host, old.host, old.host])
        #expect(directory.reached(new))
        #expect(directory.node(old.id) == new)
        #expect(directory.addresses(of: third.id) == [third])
        #expect(directory.addresses(of: NodeID(2)).map(\.host) == ["new2"])
        #expect(directory.addresses(of: NodeID(9)) == [])
    }

    @Test("a client is never sent to 0.0.0.0, but to the address at which it reached this node")
    func wildcard() throws {
        var node = node(1, 100)
        let address = try SocketAddress(ipAddress: "10.1.1.1", port: 5)
        #expect(node.reachable(from: address) == node)
        for host in ["0.0.0.0", "::"] {
            node.host = host
            #expect(node.reachable(from: address).host == "10.1.1.1")
            let mapped = try SocketAddress(ipAddress: "::ffff:10.1.1.1", port: 5)
            #expect(node.reachable(from: mapped).host == "10.1.1.1")
            #expect(node.reachable(from: nil) == node)
        }
    }

    @Test("preferred leaders are assigned round-robin, and there is none while the voters change")
    func preferredLeaders() {
        let members = [member(node(1, 100)), member(node(2, 200)), member(node(3, 300), .learner)]
        let membership = Membership(members: members)
        let leaders = (0..<4).map { membership.preferredLeader(of: GroupID($0)) }
        #expect(leaders == [NodeID(1), NodeID(2), NodeID(1), NodeID(2)])
        let joint = Membership(
            members: [member(node(1, 100)), member(node(2, 200), .outgoing)]
        )
        #expect(joint.preferredLeader(of: GroupID(0)) == nil)
        #expect(Membership.none.preferredLeader(of: GroupID(0)) == nil)
    }
}
