// How one reactor passes on what it learns about peers and members, and what is logged about peers.

import Bytes
import ClusterConfig
import Foundation
import Keyspace
import LogStore
import NIOCore
import NIOEmbedded
import NIOPosix
import NodeBasics
import NodeData
import PeerWire
import RaftCore
import Replica
import Sealing
import StateMachine
import TestKit
import Testing

@testable import HoldfastServer
@testable import NodeCore
@testable import NodeStorage
@testable import Requests

private let peer = NodeID(2)

extension TestNode {
    fileprivate func hello(of id: NodeID) -> Hello {
        Hello(
            cluster: node.configuration.cluster,
            node: id,
            groupCount: 2,
            incarnation: Incarnation(rawValue: id.rawValue) ?? node.hello.incarnation
        )
    }

    /// Returns the notice of a peer that has met the node with `disk`, or with its present one.
    fileprivate func notice(
        from id: NodeID,
        isLowOnSpace: Bool = false,
        time: UInt64 = 1,
        recordedIncarnation disk: Incarnation? = nil
    ) -> Notice {
        Notice(
            from: id,
            to: node.id,
            isLowOnSpace: isLowOnSpace,
            time: time,
            recordedIncarnation: disk ?? node.hello.incarnation
        )
    }

    /// Opens a connection of a peer that the node already knows; without `id`, no hello is sent.
    fileprivate func connect(
        _ id: NodeID?,
        openedBy opener: PeerHandler.Opener = .peer
    ) throws -> EmbeddedChannel {
        let socket = EmbeddedChannel(handler: PeerHandler(reactor: reactor, openedBy: opener))
        try socket.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        guard let id else { return socket }
        let hello = hello(of: id)
        _ = try node.admissions.admit(hello)
        var encoder = FrameEncoder(cluster: hello.cluster, version: .latest)
        var bytes = ByteBuffer()
        encoder.encode(hello, to: node.id, into: &bytes)
        try socket.writeInbound(bytes)
        return socket
    }

    /// Returns the frames that were written to the socket.
    fileprivate func frames(from socket: EmbeddedChannel) throws -> [Frame] {
        var bytes = ByteBuffer()
        while var more = try socket.readOutbound(as: ByteBuffer.self) { bytes.writeBuffer(&more) }
        let decoder = FrameDecoder(cluster: node.configuration.cluster)
        var frames: [Frame] = []
        while let frame = try decoder.next(from: &bytes) { frames.append(frame) }
        return frames
    }

    fileprivate func send(_ message: Message, over socket: EmbeddedChannel) throws {
        var encoder = FrameEncoder(cluster: node.configuration.cluster, version: .latest)
        var bytes = ByteBuffer()
        encoder.encode(message, group: GroupID(0), into: &bytes)
        try socket.writeInbound(bytes)
    }
}

@Suite("Peers of several reactors", .serialized)
struct PeerTests {
    @Test("a reactor uses the peer's version at the time of the update, not an outdated one")
    func versions() throws {
        let second = EmbeddedEventLoop()
        let bench = try TestNode(peers: [23], loops: [second])
        let link = try #require(bench.reactors[1].peers.link(to: peer))
        #expect(link.version == .v6)
        _ = try bench.connect(peer)
        second.run()
        #expect(link.version == .latest)
        bench.node.admissions.closed(by: peer)

        _ = try bench.connect(peer)
        // Another reactor finds the link closed again before this one is updated.
        bench.node.admissions.closed(by: peer)
        second.run()
        #expect(link.version == .v6)
    }

    @Test("before its hello, a connection may buffer little and stay only for a while")
    func beforeHello() throws {
        let bench = try TestNode(peers: [23])
        let (large, silent) = (try bench.connect(nil), try bench.connect(nil))
        let known = try bench.connect(peer)
        for socket in [large, known] {
            var frame = ByteBuffer()
            frame.writeInteger(UInt32(1_000_000), endianness: .little)
            frame.writeRepeatingByte(0, count: 20_000)
            try socket.writeInbound(frame)
        }
        #expect(!large.isActive && silent.isActive)
        for socket in [silent, known] { socket.embeddedEventLoop.advanceTime(by: .seconds(10)) }
        #expect(!silent.isActive && known.isActive)
    }

    @Test("a node that is added to a restored cluster belongs to it, also after a restart")
    func adoption() throws {
        let bench = try TestNode(first: .join)
        let admissions = bench.node.admissions
        #expect(bench.node.hello.origin == .joining)
        var hello = bench.hello(of: peer)
        // It met the peer before the peer was restored.
        #expect(try admissions.admit(hello) == .known)
        #expect(bench.node.hello.origin == .joining)
        hello.origin = DataOrigin.restored(state: 7)
        #expect(admissions.check(hello, at: .zero) == .new, "the peer's origin has to be stored")
        #expect(try admissions.admit(hello) == .known)
        #expect(admissions.check(hello, at: .zero) == .known)
        #expect(bench.node.hello.origin == hello.origin)
        admissions.setJoining(false)
        let restarted = try PeerAdmissions(
            directory: bench.directory,
            own: bench.node.hello,
            level: .floor,
            isNew: false
        )
        #expect(restarted.origin == hello.origin)
        hello.origin = DataOrigin.restored(state: 8)
        guard case .refused = restarted.check(hello, at: .zero) else {
            Issue.record("a peer that was restored from a different backup is admitted")
            return
        }
    }

    @Test("a node with members reports that it belongs to a cluster")
    func noAdoption() throws {
        #expect(try TestNode().node.hello.origin == .bootstrapped)
        let bench = try TestNode(first: .join)
        let group = try #require(bench.reactor.core.groups[0])
        bench.reactor.membershipChanged(
            Membership(bootstrap: bench.node.configuration.nodes),
            group
        )
        #expect(bench.node.hello.origin == .bootstrapped)
        var hello = bench.hello(of: peer)
        hello.origin = DataOrigin.restored(state: 7)
        guard case .refused = bench.node.admissions.check(hello, at: .zero) else {
            Issue.record("a restored peer is admitted")
            return
        }
    }

    @Test("the record of a restore is read back, and a changed file is refused")
    func restoreRecord() throws {
        let bench = try TestNode()
        let record = RestoreRecord(
            state: DataOrigin.state(of: .max),
            backup: .init(
                cluster: "11111111222233334444555555555555",
                taken: .now,
                sessions: 60,
                ended: 12
            )
        )
        #expect(try RestoreRecord.read(in: bench.directory) == nil)
        try record.write(in: bench.directory)
        #expect(try RestoreRecord.read(in: bench.directory) == record)
        let path = bench.directory + "/restored"
        let text = try String(contentsOfFile: path, encoding: .utf8)
        for changed in [text.replacing("ended 12", with: "ended 13"), String(text.dropLast()), ""] {
            try changed.write(toFile: path, atomically: true, encoding: .utf8)
            #expect(throws: FatalReason.self) { _ = try RestoreRecord.read(in: bench.directory) }
        }
    }

    @Test("a reactor uses the members at the time of the update")
    func members() throws {
        let second = EmbeddedEventLoop()
        let bench = try TestNode(peers: [23, 33], loops: [second])
        let all = bench.node.configuration.nodes
        let group = try #require(bench.reactor.core.groups[0])
        bench.reactor.membershipChanged(Membership(bootstrap: Array(all[0...1])), group)
        // Another group's change, which was not reported to the reactors yet.
        let later = bench.node.members.update(GroupID(1), Membership(bootstrap: all))
        #expect(later)
        second.run()
        #expect(bench.reactors[1].peers.members == bench.node.members.byID)
        #expect(bench.reactors[1].peers.members.count == 3)
        #expect(bench.reactors[1].peers.links.map(\.id).sorted() == [NodeID(2), NodeID(3)])
    }

    @Test("all reactors learn that a peer's disk is full, and only from the peer itself")
    func condition() throws {
        let second = EmbeddedEventLoop()
        let bench = try TestNode(peers: [23, 33], loops: [second])
        let links = try bench.reactors.map { try #require($0.peers.link(to: peer)) }
        let socket = try bench.connect(peer)
        var encoder = FrameEncoder(cluster: bench.node.configuration.cluster, version: .latest)
        for isShort in [true, false, true] {
            let notice = bench.notice(from: peer, isLowOnSpace: isShort)
            var bytes = ByteBuffer()
            encoder.encode(notice, into: &bytes)
            try socket.writeInbound(bytes)
            bench.loop.run()
            second.run()
            #expect(links.map(\.contact.isLowOnSpace) == [isShort, isShort])
        }
        #expect(socket.isActive)
        var bytes = ByteBuffer()
        let another = bench.notice(from: NodeID(3), isLowOnSpace: true)
        encoder.encode(another, into: &bytes)
        try socket.writeInbound(bytes)
        #expect(!socket.isActive)
    }

    @Test("two peers that agree on the time set the clocks of all reactors")
    func time() throws {
        let second = EmbeddedEventLoop()
        let bench = try TestNode(peers: [23, 33], loops: [second])
        let time = WallClock.now().millisecondsSince1970 - 7_200_000
        for id in [peer, NodeID(3)] {
            let socket = try bench.connect(id)
            var encoder = FrameEncoder(cluster: bench.node.configuration.cluster, version: .latest)
            let notice = bench.notice(from: id, time: time)
            var bytes = ByteBuffer()
            encoder.encode(notice, into: &bytes)
            try socket.writeInbound(bytes)
        }
        bench.loop.run()
        second.run()
        for reactor in bench.reactors {
            #expect(reactor.agreedTime.millisecondsSince1970 < time + 3_600_000)
        }
    }

    @Test("a peer that is refused repeatedly is logged once, and each peer separately")
    func refusals() throws {
        let bench = try TestNode(peers: [23, 33])
        let misled = { (id: NodeID) in
            Message(from: id, to: NodeID(9), term: Term(1), body: .timeoutNow)
        }
        for _ in 0..<5 {
            let socket = try bench.connect(peer)
            try bench.send(misled(peer), over: socket)
            #expect(!socket.isActive)
        }
        #expect(bench.words.all(with: "peer connection refused").count == 1)
        #expect(bench.words.all(with: "peer=2").count == 1)
        try bench.send(misled(NodeID(3)), over: bench.connect(NodeID(3)))
        #expect(bench.words.all(with: "peer connection refused").count == 2)
        for _ in 0..<5 {
            let socket = EmbeddedChannel(
                handler: PeerHandler(reactor: bench.reactor, openedBy: .peer)
            )
            try socket.writeInbound(ByteBuffer(repeating: 7, count: 100))
        }
        #expect(bench.words.all(with: "peer=unknown").count == 1)
        #expect(bench.words.all(with: "peer connection refused").count == 3)
    }

    @Test("a repeated event is logged again when the interval has passed")
    func interval() throws {
        let bench = try TestNode()
        let admissions = bench.node.admissions
        let start = Instant(1)
        #expect(admissions.shouldLog(.refusal, of: peer, at: start))
        #expect(!admissions.shouldLog(.refusal, of: peer, at: start))
        #expect(admissions.shouldLog(.webRequest, of: peer, at: start))
        #expect(admissions.shouldLog(.refusal, of: nil, at: start))
        let end = start.advanced(by: NodeStorage.Limits.reportInterval)
        #expect(!admissions.shouldLog(.refusal, of: peer, at: Instant(end.rawValue - 1)))
        #expect(admissions.shouldLog(.refusal, of: peer, at: end))
    }

    @Test("a node without a known address is answered on the connection of its latest request")
    func stranger() throws {
        let bench = try TestNode(peers: [23])
        let nine = NodeID(9)
        #expect(bench.reactor.peers.link(to: nine) == nil)
        let answers = [
            Message.Body.preVoteResponse(PreVoteResponse(proposedTerm: Term(4), granted: true)),
            .heartbeatResponse(HeartbeatResponse(round: ReadRound(rawValue: 1))),
        ].map { Message(from: bench.node.id, to: nine, term: Term(3), body: $0) }
        // It has no connection yet.
        bench.reactor.peers.post(answers[0], GroupID(0))
        let first = try bench.connect(nine)
        let second = try bench.connect(nine)
        for answer in answers {
            bench.reactor.peers.post(answer, GroupID(1))
            second.embeddedEventLoop.run()
        }
        let reply = Frame.reply(bench.node.id, process: try #require(bench.node.hello.process))
        #expect(try bench.frames(from: first) == [reply])
        let read = try bench.frames(from: second)
        #expect(read.count == 4)
        #expect(read.starts(with: [reply, .hello(bench.node.hello)]))
        #expect(read.contains(.message(GroupID(1), answers[0])))
        // Its next request comes on the other connection.
        let question = PreVoteRequest(proposedTerm: Term(4), last: .origin)
        try bench.send(
            Message(from: nine, to: bench.node.id, term: Term(3), body: .preVoteRequest(question)),
            over: first
        )
        bench.reactor.peers.post(answers[0], GroupID(1))
        first.embeddedEventLoop.run()
        #expect(
            try bench.frames(from: first)
                == [.hello(bench.node.hello), .message(GroupID(1), answers[0])]
        )
        try first.close().wait()
        bench.reactor.peers.post(answers[0], GroupID(1))
        first.embeddedEventLoop.run()
        #expect(try first.readOutbound(as: ByteBuffer.self) == nil)
    }

    @Test(
        "a peer may answer on a connection of this node, after a hello; nothing is sent back there"
    )
    func answerOnLink() throws {
        let bench = try TestNode(peers: [23])
        let link = try #require(bench.reactor.peers.link(to: peer))
        let vote = Message.Body.voteResponse(VoteResponse(granted: true))
        let answer = Message(from: peer, to: bench.node.id, term: Term(1), body: vote)
        let silent = try bench.connect(nil, openedBy: .node)
        try bench.send(answer, over: silent)
        #expect(silent.isActive)
        #expect(
            bench.words.all(with: "ignored what a peer sent").count == 1,
            "no hello has identified the peer"
        )
        #expect(!link.contact.isAlive(at: bench.reactor.ticks))
        let socket = try bench.connect(peer, openedBy: .node)
        try bench.send(answer, over: socket)
        #expect(socket.isActive)
        #expect(link.contact.isAlive(at: bench.reactor.ticks))
        let back = Message(from: bench.node.id, to: peer, term: Term(1), body: vote)
        bench.node.returnPaths.send(back, group: GroupID(0))
        socket.embeddedEventLoop.run()
        #expect(try socket.readOutbound(as: ByteBuffer.self) == nil)
        // Later answers would be lost if the connection stayed.
        try bench.send(back, over: socket)
        #expect(!socket.isActive)
    }

    @Test("a peer's connection takes responses to heartbeats, after one hello")
    func heartbeatPath() throws {
        let bench = try TestNode(peers: [23])
        let socket = try bench.connect(nil)
        let path = ReturnPath(to: peer, over: socket, node: bench.node)
        var encoder = FrameEncoder(cluster: bench.node.hello.cluster, version: .latest)
        for _ in 0..<2 { #expect(path.channelForHeartbeats(&encoder) != nil) }
        socket.flush()
        #expect(try bench.frames(from: socket) == [.hello(bench.node.hello)])
    }

    @Test("a peer of an older release counts as outdated for as long as it keeps connecting")
    func outdated() throws {
        let bench = try TestNode(peers: [23])
        let admissions = bench.node.admissions
        var hello = bench.hello(of: peer)
        hello.level = .fifth
        #expect(admissions.check(hello, at: .zero) == .refused(.belowFloor(peer)))
        let end = Instant(NodeStorage.Limits.outdatedTime)
        #expect(admissions.outdatedPeers(at: Instant(end.rawValue - 1)) == [peer])
        #expect(admissions.level(of: peer) == .first)
        #expect(admissions.outdatedPeers(at: end).isEmpty && admissions.level(of: peer) == nil)
    }

    @Test("a hold and the count outlast a restart, but not the upgrade that they belong to")
    func riseFile() throws {
        let bench = try TestNode()
        func restarted() -> RiseSchedule {
            LevelRise(directory: bench.directory, isNewCluster: false, bench.node.logger).schedule
        }
        #expect(restarted().secondsLeft == RiseSchedule.seconds && !bench.node.rise.needsStoring)
        bench.node.rise.update { $0 = RiseSchedule(seconds: 700, isHeld: true) }
        #expect(bench.node.rise.needsStoring)
        try bench.node.rise.store()
        #expect(!bench.node.rise.needsStoring)
        #expect(restarted().countedSeconds == 700 && restarted().isHeld)
        let earlier = Array("level=6 seconds=700 held=1\n".utf8)
        try DurableFile.replace(bench.directory + "/upgrade", with: earlier)
        #expect(restarted().countedSeconds == 0 && !restarted().isHeld)
    }
}
