// A node whose standard error is not read: `holdfastd 2>&1 | less`, or a log collector that hangs.

import ClusterStatus
import Foundation
import HoldfastAdmin
import HoldfastServer
import TestConditions
import Testing

@Suite("A node whose log is not read", .realTime, .serialized)
struct StalledLogTests {
    /// A named pipe to which a node writes its log.
    private final class Pipe {
        let path: String
        private let end: CInt

        init(_ path: String) throws {
            self.path = path
            try #require(mkfifo(path, 0o600) == 0)
            // Opens both ends, so that neither the node nor the test waits for the other.
            end = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC)
            try #require(end >= 0)
        }

        deinit { close(end) }

        /// Writes until the pipe is full.
        func fill() {
            let filling = [UInt8](repeating: UInt8(ascii: "\n"), count: 4_096)
            while write(end, filling, filling.count) > 0 {}
            while write(end, filling, 1) > 0 {}
        }

        /// Returns what is in the pipe now.
        func read() -> String {
            var text: [UInt8] = []
            var piece = [UInt8](repeating: 0, count: 65_536)
            while case let count = Glibc.read(end, &piece, piece.count), count > 0 {
                text += piece[..<count]
            }
            return String(decoding: text, as: UTF8.self)
        }
    }

    /// A script that prints the keys until a file `no-keys` exists, and then fails. It counts its
    /// runs.
    private static func command(_ cluster: String) -> String {
        """
        cd '\(cluster)' && echo >> runs
        [ ! -e no-keys ] && exec cat keys
        exit 1
        """
    }

    @Test("serves, ends when asked, and reports how many lines were dropped", .nodes(1))
    func stalled() async throws {
        let cluster = try TestCluster(
            nodeCount: 1,
            settings: ["at-rest: {keys-command: [./vault]}"]
        )
        defer { cluster.remove() }
        let script = cluster.directory + "/vault"
        // The log contains the name of the command: a long line each time.
        let shell = "/bin" + String(repeating: "/.", count: 1_500) + "/sh"
        // The script is not executed directly. A node that another test starts while the file is
        // written inherits its descriptor, and Linux does not execute a file that is open for
        // writing (ETXTBSY).
        try cluster.reconfigure("./vault", "\(shell), \(script)")
        try Self.command(cluster.directory).write(toFile: script, atomically: true, encoding: .utf8)
        let pipe = try Pipe(cluster.log("n1"))
        pipe.fill()
        try cluster.start("n1")
        try await cluster.wait(or: "not ready: \(pipe.read().suffix(2_000))") {
            await ClusterStatus.fetch(cluster.configuration).isReady
        }
        try cluster.write(0..<10)

        // Each run without keys adds 3 KiB to the log: together more than the node keeps.
        let runs = cluster.directory + "/runs"
        try Data().write(to: URL(fileURLWithPath: cluster.directory + "/no-keys"))
        for _ in 0..<200 {
            let before = try Data(contentsOf: URL(fileURLWithPath: runs)).count
            try cluster.signal("n1", SIGHUP)
            while try Data(contentsOf: URL(fileURLWithPath: runs)).count == before { usleep(500) }
        }
        try cluster.write(10..<20)
        try cluster.expect(0..<20, at: "n1")

        var log = ""
        try await cluster.wait(or: "no report in \(log.suffix(2_000))") {
            log += pipe.read()
            return log.contains("log lines were dropped")
        }
        #expect(log.contains("listening"))

        pipe.fill()
        try cluster.signal("n1", SIGTERM)
        var code: Int32?
        try await cluster.wait(or: "the node does not end") {
            code = try cluster.ended("n1")
            return code != nil
        }
        #expect(code == 0)
    }

    @Test("ends with the exit code of its error", .nodes(1))
    func fatal() async throws {
        let cluster = try TestCluster(nodeCount: 1)
        defer { cluster.remove() }
        let pipe = try Pipe(cluster.log("n1"))
        pipe.fill()
        try FileManager.default.removeItem(atPath: cluster.keysPath)
        try cluster.start("n1")
        var code: Int32?
        try await cluster.wait(or: "the node does not end") {
            code = try cluster.ended("n1")
            return code != nil
        }
        #expect(code == 78)
    }
}
