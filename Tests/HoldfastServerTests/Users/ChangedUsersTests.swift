// A change of the users closes the connections whose login it ends, but loses no reply: the request
// that made the change may be running on one of them, and `holdfast` prints a new password only
// after its reply.

import HoldfastWire
import NIOCore
import NIOEmbedded
import RaftCore
import StateMachine
import Testing

@testable import HoldfastServer
@testable import NodeCore
@testable import Requests

@Suite("Connections after a change of the users")
struct ChangedUsersTests {
    private let bench: TestNode

    init() throws { bench = try TestNode(peers: [5, 6]) }

    /// Starts a write, queues a read behind it, changes the users, and then answers the write.
    private func changeUsersDuringWrite() throws -> String {
        bench.receive("SET a 1\r\nGET a\r\n")
        let write = bench.target(bench.connection.pipeline.front)
        bench.setAccess(.member, .users)
        Authentication(bench.connection).usersChanged()
        #expect(try bench.written() == "")
        bench.complete(write, with: .status("OK"))
        bench.reactor.core.serveConnections(until: .distantFuture)
        return try bench.written()
    }

    private var isClosed: Bool {
        bench.loop.run()
        return (try? bench.channel.finish()) == nil
    }

    @Test("a client that never logged in stays connected, and is asked to log in")
    func anonymous() throws {
        #expect(try changeUsersDuringWrite() == "+OK\r\n-NOAUTH Authentication required.\r\n")
        #expect(!isClosed)
    }

    @Test("a client that logged in before the first user gets its reply, and is disconnected")
    func uncheckedLogin() throws {
        bench.receive("AUTH app secret\r\n")
        #expect(try bench.written() == "+OK\r\n")
        #expect(try changeUsersDuringWrite() == "+OK\r\n")
        #expect(isClosed)
    }

    @Test(
        "a user's request that has waited at a starting node gets its reply",
        arguments: [NodeStage.member, .removed]
    )
    func waitingRequest(stage: NodeStage) throws {
        let user = User(name: [97], role: .monitor, verifier: [])
        _ = bench.node.users.replace(with: [user])
        bench.connection.state.logIn(as: user)
        bench.setAccess(.starting, .users)
        bench.receive("DBSIZE\r\n")
        #expect(try bench.written() == "")
        bench.setAccess(stage, .users)
        Authentication(bench.connection).usersChanged()
        bench.reactor.core.serveConnections(until: .distantFuture)
        #expect(try bench.written().hasPrefix(stage == .member ? "-NOPERM" : "-UNAVAILABLE"))
    }

    @Test("a removed user gets the reply, and is disconnected")
    func removedUser() throws {
        bench.connection.state.logIn(as: User(name: [97], role: .app, verifier: []))
        #expect(try changeUsersDuringWrite() == "+OK\r\n")
        #expect(isClosed)
    }
}
