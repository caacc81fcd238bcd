// The life of a session on three nodes, while its leader is killed again and again: its fields,
// versions, rotation and lock.

import ClusterConfig
import Foundation
import HoldfastClient
import HoldfastServer
import Logging
import TestConditions
import Testing

/// Counts the tasks that hold a lock.
private actor Holders {
    private var now = 0
    private(set) var most = 0
    private(set) var fences: [Int64] = []

    func enter(_ fence: Int64) {
        now += 1
        most = max(most, now)
        fences.append(fence)
    }

    func leave() { now -= 1 }
}

@Suite("The life of a session on a cluster", .realTime, .serialized)
struct SessionLifeTests {
    private func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }

    /// Kills the leader of the subject's sessions; a follower takes over.
    private func crashLeader(_ cluster: TestCluster, of subject: String) async throws {
        let leader = try await cluster.leader(of: subject)
        try cluster.crash(leader)
        try cluster.start(leader)
    }

    @Test("fields are updated, versions are checked, and a field is taken only once")
    func fields() async throws {
        try await TestCluster.withClient { cluster, client in
            let sessions = client.sessions
            var options = SessionOptions(idle: .seconds(600), lifetime: .seconds(3_600))
            options.fields = ["cart": bytes("1 book"), "flash": bytes("welcome")]
            let session = try await sessions.create(for: "fields", options)
            let token = session.token
            #expect(try await sessions.set(["cart": bytes("2")], in: token, ifVersion: 1) == 2)
            try await crashLeader(cluster, of: "fields")
            await #expect(throws: HoldfastError.self) {
                try await sessions.set(["cart": bytes("3")], in: token, ifVersion: 1)
            }
            #expect(try await sessions.set(["lang": bytes("de")], in: token) == 3)
            var takers = 0
            try await withThrowingTaskGroup(of: [UInt8]?.self) { group in
                for _ in 0..<8 {
                    group.addTask { try await sessions.take("flash", from: token) }
                }
                for try await value in group where value == bytes("welcome") { takers += 1 }
            }
            #expect(takers == 1)
            try await crashLeader(cluster, of: "fields")
            #expect(try await sessions.unset(["lang", "none"], in: token) == 1)
            let left = try await sessions.fields(of: token)
            #expect(left == ["cart": bytes("2")])
            try await sessions.revoke(token)
            #expect(try await sessions.set(["cart": bytes("late")], in: token) == nil)
            #expect(try await sessions.fields(of: token) == nil)
            guard case .revoked = try await sessions.validate(token) else {
                Issue.record("a late write brought the session back")
                return
            }
        }
    }

    @Test("ten tabs that rotate a session at once get the same new token")
    func rotation() async throws {
        try await TestCluster.withClient { cluster, client in
            let sessions = client.sessions
            let options = SessionOptions(idle: .seconds(600), fields: ["cart": bytes("1 book")])
            let old = try await sessions.create(for: "rotation", options).token
            let tokens = try await withThrowingTaskGroup(of: Rotation.self) { group in
                for _ in 0..<10 {
                    group.addTask { try await sessions.rotate(old, grace: .seconds(120)) }
                }
                var tokens: [SessionToken] = []
                for try await case .rotated(let session) in group { tokens.append(session.token) }
                return tokens
            }
            #expect(tokens.count == 10)
            let new = try #require(tokens.first)
            let isSame = tokens.allSatisfy { $0 == new }
            #expect(isSame)
            #expect(new != old)
            try await crashLeader(cluster, of: "rotation")
            guard case .valid(let byOld) = try await sessions.validate(old, fields: .all),
                case .valid(let byNew) = try await sessions.validate(new, fields: .all)
            else {
                Issue.record("both tokens are good while the grace lasts")
                return
            }
            #expect(byOld.mustRotate)
            #expect(!byNew.mustRotate)
            #expect(byOld.state.handle == new.handle)
            #expect(byOld.fields == ["cart": bytes("1 book")])
            #expect(byNew.fields == byOld.fields)
            #expect(byNew.issuedAt >= byNew.state.createdAt)
            #expect(try await sessions.sessions(of: "rotation").map(\.handle) == [new.handle])
            // A late request through another leader gets the same token.
            let late = try await again(old, sessions)
            #expect(late == new)
            // A logout with only the handle of the old token still ends the session.
            #expect(try await sessions.revoke(old.handle))
            guard case .revoked = try await sessions.validate(new) else {
                Issue.record("a logout by an old token ends the session")
                return
            }
        }
    }

    @Test("an old token ends after its grace period, and never gets the new token's level")
    func oldToken() async throws {
        try await TestCluster.withClient { cluster, client in
            let sessions = client.sessions
            var options = SessionOptions(idle: .seconds(600))
            options.assurance = 1
            func stepUp(grace: Duration) async throws -> (old: SessionToken, new: SessionToken) {
                let old = try await sessions.create(for: "old", options).token
                let rotation = try await sessions.rotate(old, grace: grace, assurance: 2)
                guard case .rotated(let session) = rotation else {
                    throw ProcessFailure(description: "it is not rotated")
                }
                return (old, session.token)
            }
            // This grace period outlasts the test.
            let inGrace = try await stepUp(grace: .seconds(600)).old
            guard case .valid(let byOld) = try await sessions.validate(inGrace) else {
                Issue.record("the old token is valid during its grace period")
                return
            }
            #expect(byOld.assurance == 1)
            #expect(try await sessions.rotate(inGrace) == .revoked)
            let (old, new) = try await stepUp(grace: .seconds(1))
            try await cluster.wait {
                let answer = try await sessions.validate(old)
                if case .revoked(let how) = answer { return how.reason == "rotated" }
                return false
            }
            guard case .valid(let byNew) = try await sessions.validate(new) else {
                Issue.record("the new token outlives the grace")
                return
            }
            #expect(byNew.assurance == 2)
            #expect(!byNew.mustRotate)
            #expect(try await sessions.rotate(old, grace: .zero) == .revoked)
            guard case .rotated(let third) = try await sessions.rotate(new, grace: .zero) else {
                Issue.record("it is not rotated at once")
                return
            }
            guard case .revoked = try await sessions.validate(new),
                case .valid = try await sessions.validate(third.token)
            else {
                Issue.record("without a grace the old token ends at once")
                return
            }
        }
    }

    private func again(
        _ old: SessionToken,
        _ sessions: Sessions
    ) async throws -> SessionToken? {
        guard case .rotated(let session) = try await sessions.rotate(old) else { return nil }
        return session.token
    }

    @Test("the session lock is exclusive and granted in order, even if the leader is killed")
    func lock() async throws {
        try await TestCluster.withClient { cluster, client in
            let sessions = client.sessions
            let token = try await sessions.create(for: "lock").token
            let holders = Holders()
            try await withThrowingTaskGroup(of: Void.self) { group in
                for _ in 0..<6 {
                    group.addTask {
                        let patience = Duration.seconds(30)
                        let ran = try await sessions.withLock(
                            token,
                            lease: .seconds(20),
                            waiting: patience
                        ) { fence in
                            await holders.enter(fence)
                            try await Task.sleep(for: .milliseconds(50))
                            await holders.leave()
                            return true
                        }
                        #expect(ran == true)
                    }
                }
                try await crashLeader(cluster, of: "lock")
                try await group.waitForAll()
            }
            let fences = await holders.fences
            #expect(await holders.most == 1)
            #expect(fences.count == 6)
            #expect(fences == fences.sorted())
            #expect(Set(fences).count == 6)
            guard case .locked(let lock) = try await sessions.lock(token, lease: .seconds(9)) else {
                Issue.record("it is free")
                return
            }
            #expect(try await sessions.lock(token, lease: .seconds(1)) == .held)
            #expect(try await sessions.unlock(lock))
            try await sessions.revoke(token)
            #expect(try await sessions.lock(token, lease: .seconds(1)) == .notValid)
        }
    }

    @Test("any Redis client can use sessions, on either port")
    func raw() async throws {
        try await TestCluster.withClient { cluster, client in
            let token = try await client.sessions.create(for: "raw").token
            let leader = try await cluster.leader(of: "raw")
            let other = try #require(cluster.names.first { $0 != leader })
            let node = try #require(cluster.configuration.nodes.first { $0.name == other })
            let set = ["SESSION", "SET", token.rawValue, "x", "y"]
            #expect(try await cluster.askLeader(of: "raw", set).line == ":2")
            let unset = ["SESSION", "UNSET", token.rawValue, "x"]
            #expect(try await cluster.askLeader(of: "raw", unset).line == ":1")
            let raw = try RawClient(port: node.standalonePort)
            raw.send(command: ["SESSION", "SET", token.rawValue, "REQ", "7", "a", "1"])
            #expect(raw.line() == ":4")
            raw.send(command: ["SESSION", "SET", token.rawValue, "REQ", "7", "a", "1"])
            #expect(raw.line() == ":4")
            raw.send(command: ["SESSION", "SET", token.rawValue, "IFVERSION", "1", "a", "2"])
            #expect(
                raw.line() == "-CONFLICT the session has version 4; read it and try again"
            )
            raw.send(command: ["SESSION", "UNSET", token.rawValue, "REQ", "7", "a"])
            #expect(
                raw.line()
                    == "-ERR this REQ number was used for another kind of request; use a new number"
            )
            raw.send(command: ["SESSION", "TAKE", token.rawValue, "a"])
            #expect(raw.bulk() == "1")
            raw.send(command: ["SESSION", "TAKE", token.rawValue, "a"])
            #expect(raw.line() == "$-1")
        }
    }

    @Test("a lock is released even if the task that runs the client is cancelled")
    func cancelledWithItsClient() async throws {
        try await TestCluster.withClient(nodeCount: 1) { cluster, client in
            let token = try await client.sessions.create(for: "alice").token
            let (held, signal) = AsyncStream.makeStream(of: Void.self)
            let seeds = cluster.configuration.nodes.map { (host: $0.host, port: $0.clusterPort) }
            let configuration = HoldfastClient.Configuration(seeds: seeds)
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let task = Task {
                try await HoldfastClient.withClient(
                    configuration: configuration,
                    logger: logger
                ) { own in
                    _ = try await own.sessions.withLock(token, lease: .seconds(300)) { _ in
                        signal.yield()
                        try await Task.sleep(for: .seconds(300))
                    }
                }
            }
            for await _ in held { break }
            task.cancel()
            _ = await task.result
            guard case .locked = try await client.sessions.lock(token, lease: .seconds(1)) else {
                Issue.record("the lock is still held")
                return
            }
        }
    }
}
