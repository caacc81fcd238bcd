// The addresses on which a node listens: all those of its host, once the host's name leads here.

import ClusterConfig
import Glibc
import NIOCore
import NIOPosix
import NodeBasics
import RaftCore
import Synchronization
import TestKit
import Testing

@testable import HoldfastLookup
@testable import HoldfastServer
@testable import Transport

@Suite("The ports of a node")
struct PortsTests {
    private let log = RecordedLog()

    private func node(_ host: String, listen: String? = nil, port: Int = 1) -> NodeConfiguration {
        NodeConfiguration(
            name: "n1",
            id: NodeID(1),
            host: host,
            listen: listen,
            clusterPort: port,
            standalonePort: 2,
            peerPort: 3
        )
    }

    /// Answers each lookup with the next of these lists, and repeats the last one. An empty list
    /// stands for an unknown name. The system chooses free ports.
    private func lookup(_ answers: [[String]], _ count: Counter = Counter()) -> HostLookup {
        HostLookup(
            addresses: { _, _ throws(HostLookup.Failure) in
                let answer = answers[min(count.next(), answers.count - 1)]
                guard !answer.isEmpty else { throw HostLookup.Failure(description: "unknown name") }
                return answer.compactMap { try? SocketAddress(ipAddress: $0, port: 0) }
            },
            pause: .zero
        )
    }

    private func complaint(_ node: NodeConfiguration, _ lookup: HostLookup) async -> String? {
        do {
            let ports = try await Ports.bind(node, log.logger, lookup: lookup)
            ports.close()
            return nil
        } catch {
            return error.message
        }
    }

    @Test("are open on each address of the host that this machine has")
    func all() async throws {
        let two = lookup([["127.0.0.1", "203.0.113.10", "127.0.0.2"]])
        let ports = try await Ports.bind(node("localhost"), log.logger, lookup: two)
        defer { ports.close() }
        #expect([ports.cluster, ports.standalone, ports.peer].map(\.count) == [2, 2, 2])
    }

    @Test("report a port that another process takes between binding and listening")
    func takenBeforeListening() async throws {
        let first = try await Ports.bind(node("a"), log.logger, lookup: lookup([["127.0.0.1"]]))
        defer { first.close() }
        // A `sockaddr_in` as 16-bit words: the second is the port.
        var bound = [UInt16](repeating: 0, count: 8)
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        let result = bound.withUnsafeMutableBytes {
            getsockname(first.cluster[0], $0.bindMemory(to: sockaddr.self).baseAddress, &length)
        }
        try #require(result == 0)
        let port = Int(UInt16(bigEndian: bound[1]))
        let address = try SocketAddress(ipAddress: "127.0.0.1", port: port)
        let same = HostLookup(
            addresses: { _, _ throws(HostLookup.Failure) in [address] },
            pause: .zero
        )
        var other = node("a")
        other.httpPort = 4
        var second = try await Ports.bind(other, log.logger, lookup: same)
        defer { second.close() }
        try #require(Glibc.listen(first.cluster[0], 1) == 0)
        var message = ""
        do throws(FatalReason) {
            _ = try await second.listenForHTTP(.singleton, Encryption.none) { _ in }
        } catch {
            message = error.message
        }
        #expect(message.contains("failed: a port of this node cannot be used: it is in use."))
    }

    @Test("wait for a name that is unknown or leads elsewhere, and log that regularly")
    func later() async throws {
        let late = lookup(Array(repeating: [], count: 20) + [["203.0.113.10"], ["127.0.0.1"]])
        #expect(await complaint(node("n1.sessions"), late) == nil)
        let words = log.all(with: "has no address of this machine yet")
        #expect(words.count == 2)
        #expect(words.first?.contains("'n1.sessions' has no address: unknown name") == true)
    }

    @Test("notice a name that leads only to loopback, unless that is meant")
    func onlyLoopback() async throws {
        var listening = node("db1")
        listening.listen = "db1"
        for (node, isHidden) in [
            (node("localhost"), false), (listening, false), (node("db1"), true),
        ] {
            let ports = try await Ports.bind(node, log.logger, lookup: lookup([["127.0.1.1"]]))
            ports.close()
            #expect(ports.isHidden == isHidden)
        }
    }

    @Test("are refused with the true reason if the host is another machine")
    func elsewhere() async throws {
        let count = Counter()
        let other = lookup([["203.0.113.10"]], count)
        let words = try #require(await complaint(node("203.0.113.10"), other))
        #expect(words.contains("the host '203.0.113.10' is not this machine"))
        #expect(words.contains("set 'listen'"))
        #expect(count.next() == 1, "an address does not change")
        #expect(await complaint(node("n1"), other)?.contains("is not this machine") == true)
        #expect(await complaint(node("n1"), lookup([[]]))?.contains("has no address") == true)
    }

    @Test("use the address of 'listen', if it is set")
    func listen() async throws {
        let asked = Mutex<Set<String>>([])
        let lookup = HostLookup { host, _ throws(HostLookup.Failure) in
            asked.withLock { _ = $0.insert(host) }
            return (try? SocketAddress(ipAddress: "127.0.0.1", port: 0)).map { [$0] } ?? []
        }
        #expect(await complaint(node("outside", listen: "0.0.0.0"), lookup) == nil)
        #expect(asked.withLock { $0 } == ["0.0.0.0"])
    }

    @Test("are named in the error if another process uses them")
    func taken() async throws {
        let loop = MultiThreadedEventLoopGroup.singleton.next()
        try await SilentServer.with(on: loop) { server in
            let words = await complaint(node("127.0.0.1", port: server.port), .system)
            let start = "n1: cluster-port 127.0.0.1:\(server.port) cannot be used: it is in use."
            #expect(words?.hasPrefix(start) == true)
        }
    }

    @Test("use each address that the system returns once")
    func system() throws {
        for host in ["127.0.0.1", "::1"] {
            let addresses = try HostLookup.system.addresses(host, 7101)
            #expect(try addresses == [SocketAddress(ipAddress: host, port: 7101)])
        }
    }
}

/// Counts calls, from 0.
private final class Counter: Sendable {
    private let count = Mutex(0)

    func next() -> Int {
        count.withLock { count in
            defer { count += 1 }
            return count
        }
    }
}
