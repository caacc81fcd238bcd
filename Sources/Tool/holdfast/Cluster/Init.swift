// Implements `holdfast init`: writes the files of a new cluster, and prints the next steps.

import ArgumentParser
import Bytes
import ClusterConfig
import Glibc
import HoldfastAdmin
import NodeBasics
import Sealing
import TextFiles
import Transport

struct Init: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Writes the configuration and the keys of a new cluster.",
        discussion: """
            Run it once, on one machine. 'holdfast invite' then sets up the others:

              sudo holdfast init db1.example.com db2.example.com db3.example.com

            The cluster uses TLS and encrypts its data. No file is ever overwritten.

            Exit codes: 0 done, 64 wrong arguments, 73 a file exists already, 74 a file cannot be \
            written.
            """
    )

    @Argument(help: "For each node, the name or address that clients and other nodes connect to.")
    var hosts: [String]

    @Option(
        help: """
            Where to write \(ClusterConfiguration.fileName) and keys (default: \
            \(ClusterConfiguration.packageDirectory) if it is writable, else the working directory).
            """,
        completion: .directory
    )
    var directory: String?

    @Option(help: "The data directory on each machine.", completion: .directory)
    var data = NodeConfiguration.packageData

    @Option(help: "The nodes' names, separated by commas (default: n1,n2,...). Can be repeated.")
    var names: [String] = []

    @Option(
        help: """
            The address to listen on; '::' includes IPv6 (default: a node's host if that is an \
            address, else 0.0.0.0).
            """
    )
    var listen: String?

    @Option(help: "On how many nodes each group is: 3 or 5 (default: on all).")
    var replicas: Int?

    @Option(
        help: "With --replicas: the zone of each host, such as a,b,c,a,b,c. Can be repeated."
    )
    var zones: [String] = []

    @Option(
        help: "The number of groups (default: 12; with --replicas and over six nodes, 4 for each)."
    )
    var groups: Int?

    @Option(help: "How much data each node stores at most (default: half of its memory).")
    var maxMemory: String?

    @Flag(help: "Open a port for Redis Sentinel clients, too.")
    var sentinel = false

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    func validate() throws {
        guard directory != "", data != "" else {
            throw ValidationError("\(data == "" ? "--data" : "--directory") is empty")
        }
        guard !zones.map(Self.items).contains([]) else { throw ValidationError("--zones is empty") }
    }

    func run() throws {
        let packageDirectory = ClusterConfiguration.packageDirectory
        let isWritable = access(packageDirectory, W_OK) == 0
        let directory = absolutePath(directory ?? (isWritable ? packageDirectory : "."))
        let cluster = try NewCluster(
            hosts: hosts.flatMap(Self.items),
            names: names.flatMap(Self.items),
            listen: listen,
            data: absolutePath(data),
            replicas: replicas,
            zones: zones.flatMap(Self.items),
            groups: groups,
            memory: maxMemory,
            hasSentinel: sentinel
        ).write(to: directory)
        if let replicas, cluster.nodes.count > replicas {
            reportError(
                "note: every node holds all of Redis database 0. Give applications other "
                    + "databases, or set 'database-0: spread' before the first start"
            )
        }
        if replicas == nil, cluster.nodes.count.isMultiple(of: 2) {
            reportError(
                "warning: \(cluster.nodes.count) nodes survive no more failures than "
                    + "\(cluster.nodes.count - 1), because a majority must run"
            )
        }
        let steps = NextSteps(cluster: cluster, directory: directory)
        printOutput(json ? [steps.json.encoded] : steps.lines)
    }

    /// Splits a list at commas and spaces.
    private static func items(_ list: String) -> [String] {
        list.utf8.split { ", ".utf8.contains($0) }.map { String(decoding: $0, as: UTF8.self) }
    }
}

private struct NextSteps {
    let cluster: ClusterConfiguration
    let directory: String

    private var config: String { "\(directory)/\(ClusterConfiguration.fileName)" }
    private var keys: String { "\(directory)/keys" }
    /// Whether the package's service can run the nodes: it runs one on each machine.
    private var isForService: Bool {
        directory == ClusterConfiguration.packageDirectory
            && Set(cluster.nodes.map(\.host)).count == cluster.nodes.count
    }

    var json: JSON {
        let nodes = cluster.nodes.map { node -> JSON in
            [
                "name": .text(node.name), "host": .text(node.host),
                "clusterPort": .number(node.clusterPort),
                "standalonePort": .number(node.standalonePort),
                "peerPort": .number(node.peerPort),
                "httpPort": node.httpPort.map { .number($0) } ?? .null,
                "sentinelPort": node.sentinelPort.map { .number($0) } ?? .null,
                "data": .text(node.dataDirectory), "zone": .text(node.zone),
            ]
        }
        return [
            "clusterId": .text(cluster.cluster.text), "config": .text(config), "keys": .text(keys),
            "nodes": .list(nodes), "groups": .number(cluster.groupCount),
            "replicas": cluster.replicas.map { .number($0) } ?? .null,
        ]
    }

    var lines: [String] {
        let option = isForService ? "" : " --config \(config.shellWord)"
        let steps = [
            ["Keep a copy of the keys apart from the data: nothing else can decrypt it."],
            startStep,
            [
                "When all nodes run, add a user for your application. Its password is printed "
                    + "once:",
                "holdfast users add web --role app\(option)",
            ],
            [
                "Set up the proxy beside a Redis application, and a machine for backups:",
                "holdfast invite proxy\(option) | ssh root@HOST holdfast join -",
                "holdfast invite backups\(option) | ssh root@HOST holdfast join -",
            ],
            [
                "See what production still needs, and again once your application runs:",
                "holdfast doctor\(option)",
            ],
        ]
        var lines = ["Wrote \(config) and \(keys)."]
        for (number, step) in zip(1..., steps) {
            lines += ["", "\(number). \(step[0])"] + step.dropFirst().map { "     " + $0 }
        }
        return lines
    }

    private var startStep: [String] {
        guard isForService else {
            return [
                "Start each node on its machine, with both files, as a user who may write to its "
                    + "data directory:"
            ]
                + cluster.nodes.map {
                    "holdfastd --config \(config.shellWord) --node \($0.name.shellWord)"
                }
        }
        let own = try? NodeChoice(option: nil, in: cluster).require().node
        return ["Start the nodes, as root:"]
            + cluster.nodes.map {
                "holdfast invite node | \($0 == own ? "" : "ssh root@\($0.host) ")holdfast join -"
            }
    }
}
