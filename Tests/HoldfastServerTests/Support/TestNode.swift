// A node without threads: its reactors only run turns when a test calls them. With one client
// connection.

import ClusterConfig
import Commands
import Foundation
import HoldfastWire
import Logging
import NIOCore
import NIOEmbedded
import NodeBasics
import RaftCore
import Replica
import Sealing
import TestKit
import Testing
import Transport

@testable import HoldfastServer
@testable import NodeCore
@testable import NodeStorage
@testable import Requests

final class TestNode {
    let directory: String
    let channel = EmbeddedChannel()
    let node: NodeContext
    let reactors: [Reactor]
    let connection: ClientConnection
    let words: RecordedLog

    var reactor: Reactor { reactors[0] }
    var loop: EmbeddedEventLoop { channel.embeddedEventLoop }

    /// Creates node 1 of a cluster with two groups. `peers` are the peer ports of the other nodes;
    /// each further loop has a reactor. The cluster has started, unless it `isBootstrapping`.
    init(
        peers: [Int] = [],
        firstLoop: (any EventLoop)? = nil,
        loops: [any EventLoop] = [],
        first: FirstStart = .bootstrap,
        isBootstrapping: Bool = false,
        encryption: Encryption = .none
    ) throws {
        let configuration = try Self.configuration(peers: peers)
        directory = NSTemporaryDirectory() + "holdfast-bench-\(UUID().uuidString)"
        words = RecordedLog()
        let logger = words.logger
        let localNode = configuration.nodes[0]
        let recovery = NodeRecovery(
            configuration: configuration,
            localNode: localNode,
            first: first,
            keys: NodeKeys(.none)
        )
        let recovered = try recovery.open(directory, logger)
        let all: [any EventLoop] = [firstLoop ?? channel.embeddedEventLoop] + loops
        let space = DiskSpace(directory: directory, marks: configuration.space, logger: logger)
        let context = NodeContext(
            recovered,
            configuration,
            localNode,
            reactorCount: all.count,
            encryption,
            space,
            logger
        )
        reactors = all.enumerated().map {
            Reactor(index: $0, loop: $1, node: context, replicas: recovered.replicas)
        }
        node = context
        for reactor in reactors {
            reactor.reactors = reactors
            reactor.view.isTogether = false
            if !isBootstrapping { reactor.core.isBootstrapping = false }
        }
        connection = ClientConnection(channel, .cluster, reactors[0])
        reactors[0].connections[1] = connection
        setAccess(.member, .open)
    }

    func setAccess(_ stage: NodeStage, _ mode: LoginMode) {
        node.users.access = AccessPolicy(stage, mode)
        node.users.access.hasKeys = node.encryption.login.hasKeys
        for reactor in reactors { reactor.copyAccess() }
    }

    deinit {
        do {
            try FileManager.default.removeItem(atPath: directory)
        } catch {
            print("left behind: \(directory): \(error)")
        }
    }

    static func configuration(peers: [Int] = []) throws -> ClusterConfiguration {
        var yaml = """
            cluster-id: 11111111222233334444555555555555
            groups: 2
            at-rest: {encryption: off}
            nodes:
              - {name: n1, id: 1, host: h, cluster-port: 1, standalone-port: 2, peer-port: 3}

            """
        for (place, port) in peers.enumerated() {
            let id = place + 2
            yaml += "  - {name: n\(id), id: \(id), host: 127.0.0.1, cluster-port: \(id)1, "
            yaml += "standalone-port: \(id)2, peer-port: \(port)}\n"
        }
        return try ClusterConfiguration(yaml: yaml, file: "c.yaml")
    }

    func receive(_ text: String) {
        var bytes = ByteBuffer(string: text)
        connection.received(&bytes)
        reactor.core.serveConnections(until: .distantFuture)
    }

    func target(_ sequence: UInt64) -> ReplyTarget {
        ReplyTarget(reactor: 0, connection: 1, sequence: sequence)
    }

    /// Answers a request as its group would.
    func complete(_ target: ReplyTarget, with reply: RESPValue) {
        reactor.core.send(reply, to: target)
    }

    /// The requests that the replicas have got, if none is answered yet.
    var submitted: [GroupRequest] {
        reactor.core.groups.compactMap { $0?.requests.table }.flatMap { table in
            (0..<UInt64(table.count)).compactMap { table[RequestToken(rawValue: $0)] }
        }
    }

    /// Ends a turn of a group in which its replica gives this answer.
    func queue(_ answer: Answer, to token: UInt64 = 0, in id: GroupID) {
        let group = reactor.core[id]
        var effects = ReplicaEffects()
        effects.redirect = group.requests.redirectTarget
        effects.answers = [(RequestToken(rawValue: token), answer)]
        group.requests.endTurn(of: &group.replica, &effects)
    }

    /// Does the same, and passes the answer on.
    func answer(_ answer: Answer, to token: UInt64 = 0, in id: GroupID) {
        queue(answer, to: token, in: id)
        while reactor.core.answerNext(of: reactor.core[id]) {}
    }

    /// Returns what was written to the socket.
    func written() throws -> String {
        connection.flush()
        var text = ""
        while let bytes = try channel.readOutbound(as: ByteBuffer.self) {
            text += String(buffer: bytes)
        }
        return text
    }
}

/// Expects a result of a mutating call, which `#expect` does not accept.
func check<Value: Equatable>(
    _ value: Value,
    _ expected: Value,
    sourceLocation: SourceLocation = #_sourceLocation
) {
    #expect(value == expected, sourceLocation: sourceLocation)
}
