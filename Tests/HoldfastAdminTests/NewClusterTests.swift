import ClusterConfig
import Foundation
import NodeBasics
import Routing
import Sealing
import TestKit
import Testing

@testable import HoldfastAdmin

@Suite("The files of a new cluster")
final class NewClusterTests {
    private let directory = NSTemporaryDirectory() + "holdfast-init-\(UUID().uuidString)"

    deinit { try? FileManager.default.removeItem(atPath: directory) }

    private func mode(_ name: String) throws -> Int? {
        try FileManager.default.attributesOfItem(atPath: directory + name)[.posixPermissions]
            as? Int
    }

    @Test("each host gets a node with TLS, an HTTP port and a data directory")
    func threeHosts() throws {
        let written = try NewCluster(hosts: ["DB1.example.com.", "10.0.0.2", "[fd00::3]"])
            .write(to: directory + "/new")
        #expect(try ClusterConfiguration(path: directory + "/new/holdfast.yaml") == written)
        #expect(written.nodes.map(\.host) == ["db1.example.com", "10.0.0.2", "fd00::3"])
        #expect(written.nodes.map(\.listen) == ["0.0.0.0", nil, nil])
        #expect(written.nodes.map(\.name) == ["n1", "n2", "n3"])
        #expect(written.nodes.allSatisfy { $0.httpPort == 7401 && $0.clusterPort == 7101 })
        #expect(written.nodes.allSatisfy { $0.dataDirectory == "/var/lib/holdfast" })
        #expect(written.transport?.peers == .tls && written.transport?.clients == .tls)
        #expect(try written.atRest.readKeys().current != nil)
        #expect(try mode("/new/keys") == 0o600)
        let other = try NewCluster(hosts: ["10.0.0.2"]).write(to: directory + "/other")
        #expect(other.cluster != written.cluster)
    }

    @Test("nodes on one host get their own ports and directories, whatever their names contain")
    func oneHost() throws {
        let names = ["null", "a:#b", "'é\""]
        let hosts = ["localhost", "localhost", "localhost"]
        let nodes = try NewCluster(hosts: hosts, names: names, listen: "::", data: "/a b")
            .write(to: directory).nodes
        #expect(nodes.map(\.peerPort) == [7301, 7302, 7303])
        #expect(nodes.map(\.name) == names)
        #expect(nodes.map(\.dataDirectory) == names.map { "/a b/" + $0 })
        #expect(nodes.allSatisfy { $0.listen == "::" })
    }

    @Test("replicas and zones are written, with groups for the number of nodes", arguments: [6, 9])
    func placed(count: Int) throws {
        let zones = (0..<count).map { ["a", "1", "Null"][$0 % 3] }
        let written = try NewCluster(
            hosts: (1...count).map { "db\($0)" },
            replicas: 3,
            zones: zones
        )
        .write(to: directory)
        #expect(written.nodes.map(\.zone) == zones)
        #expect(written.replicas == 3 && written.groupCount == (count == 6 ? 12 : 36))
    }

    @Test(
        "a placement that cannot work is explained, and nothing is written",
        arguments: [
            (3, ["a", "A", "b"], "'a' and 'A' differ only in case"),
            (3, ["a", "a", "b"], "need 3 zones"), (3, ["a", "b"], "2 zones for 3 hosts"),
            (nil, ["a", "b", "c"], "needs --replicas"), (4, [], "3 or 5"), (5, [], "need 5 nodes"),
        ] as [(Int?, [String], String)]
    )
    func wrongPlacement(replicas: Int?, zones: [String], hint: String) {
        let error = #expect(throws: FatalReason.self) {
            try NewCluster(hosts: ["x", "y", "z"], replicas: replicas, zones: zones)
                .write(to: self.directory)
        }
        #expect(error?.message.contains(hint) == true, "\(error?.message ?? "")")
        #expect(!FileManager.default.fileExists(atPath: directory))
    }

    @Test("zones that differ only in case are read for a running cluster, but start no new one")
    func zonesInOtherCase() throws {
        let yaml = try NewCluster(hosts: ["x", "y", "z"], replicas: 3, zones: ["a", "A", "b"]).yaml
        let running = try ClusterConfiguration(yaml: yaml, file: "f")
        #expect(throws: PlanError.self) { try running.initialMembers(on: running.nodes) }
    }

    @Test("the group of a service's directory can read the keys")
    func sharedDirectory() throws {
        try NewCluster.createDirectory(directory)
        try #require(chmod(directory, 0o2750) == 0)
        _ = try NewCluster(hosts: ["db1"]).write(to: directory)
        #expect(try mode("/keys") == 0o640)
    }

    @Test("an existing file is never overwritten", arguments: ["keys", "holdfast.yaml"])
    func existing(name: String) throws {
        try NewCluster.createDirectory(directory)
        try "old".write(toFile: "\(directory)/\(name)", atomically: false, encoding: .utf8)
        let before = try filesBelow(directory)
        let error = #expect(throws: FatalReason.self) {
            try NewCluster(hosts: ["db1"]).write(to: self.directory)
        }
        #expect(error?.exitCode == 73)
        #expect(error?.message.hasPrefix("\(directory)/\(name) exists") == true)
        #expect(try filesBelow(directory) == before)
    }

    @Test(
        "wrong hosts and names are explained, and nothing is written",
        arguments: [
            (["db1:7101"], [], "must not include a port"),
            (["redis://db1"], [], "must be only a name or an address"),
            (["0.0.0.0"], [], "'0.0.0.0' is not the name or address of one machine"),
            (["*.example.com"], [], "is not the name or address of one machine"),
            (["10.0.0.256"], [], "is not the name or address of one machine"),
            (["localhost", "db2", "db3"], [], "cannot reach a loopback address"),
            ([], [], "1 to 7 nodes, not 0"),
            (["db1", "db2"], ["a"], "--names has 1 names for 2 hosts"),
            (["db1", "db2"], ["a", "a"], "'a' is used by two nodes"),
        ] as [([String], [String], String)]
    )
    func mistakes(hosts: [String], names: [String], hint: String) {
        let error = #expect(throws: FatalReason.self) {
            try NewCluster(hosts: hosts, names: names).write(to: self.directory)
        }
        #expect(error?.exitCode == 64)
        #expect(error?.message.contains(hint) == true, "\(error?.message ?? "")")
        #expect(!FileManager.default.fileExists(atPath: directory))
    }
}
