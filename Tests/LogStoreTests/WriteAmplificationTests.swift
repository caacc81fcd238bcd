// Measures how many bytes a store writes for each byte of a command. The kernel counts them for
// this thread only, checkpoints included. The numbers only depend on SQLite and the batches, not on
// the host.

import Foundation
import RaftCore
import Sealing
import TestKit
import Testing

@testable import LogStore

@Suite("Bytes written to the disk")
struct WriteAmplificationTests {
    /// A session of 256 bytes, and the overhead of a command.
    private static let commandBytes = 320

    @Test(
        "for each byte of a command, by entries in a batch",
        arguments: [(entries: 1, commits: 8_000, most: 18.0), (16, 2_000, 4.2), (256, 200, 2.4)],
        [SealingKeys.none, testKeys()]
    )
    func amplification(
        batches: (entries: Int, commits: Int, most: Double),
        keys: SealingKeys
    ) throws {
        let (entries, commits, most) = batches
        let directory = TemporaryDirectory(keys: keys)
        let store = try start(directory, groups: 1).store
        let before = try Self.counter("wchar")
        try Self.write(commits, batchesOf: entries, to: store)
        try store.checkpoint()
        let written = try Self.counter("wchar") - before
        let payload = entries * commits * Self.commandBytes
        let ratio = Double(written) / Double(payload)
        print(
            """
            \(entries) entries a batch\(keys.current == nil ? "" : ", sealed"): \(written) bytes \
            for \(payload) bytes of commands, \(String(format: "%.1f", ratio)) for each
            """
        )
        #expect(ratio <= most)
        #expect(ratio >= 1)
        #expect(store.statistics.checkpoints >= 1)
        try store.close()
    }

    @Test("the pages of a commit are written with one system call")
    func mergedWrites() throws {
        let directory = TemporaryDirectory(keys: testKeys())
        let store = try start(directory, groups: 1).store
        let before = try Self.counter("syscw")
        // About twenty pages for each commit.
        try Self.write(50, batchesOf: 256, to: store)
        // The sidecar needs another call for each commit, and the vote file a few for the new term.
        #expect(try Self.counter("syscw") - before <= 2 * 50 + 5)
        try store.close()
    }

    private static func write(_ commits: Int, batchesOf entries: Int, to store: LogStore) throws {
        var index = LogIndex.zero
        for _ in 0..<commits {
            let batch = (0..<entries).map { _ in
                index = index.next
                return Entry(term: Term(1), index: index, content: .command(command(index)))
            }
            let mark = PersistMark(hardStateTerm: Term(1), last: batch[entries - 1].position)
            let persist = PersistBatch(
                mark: mark,
                hardState: HardState(term: Term(1)),
                base: nil,
                entries: batch
            )
            try store.store([(GroupID(0), persist)])
        }
    }

    /// As random as a session id and its attributes: LZ4 can hardly compress it.
    private static func command(_ index: LogIndex) -> ArraySlice<UInt8> {
        var random = SeededRandom(index.rawValue)
        return random.bytes(commandBytes)[...]
    }

    /// Returns a counter of this thread: the bytes written (`wchar`), or the write calls (`syscw`).
    private static func counter(_ name: String) throws -> Int {
        let text = try String(contentsOfFile: "/proc/thread-self/io", encoding: .utf8)
        let line = text.split(separator: "\n").first { $0.hasPrefix(name + ":") }
        return try #require(line.flatMap { Int($0.dropFirst(name.count + 2)) })
    }
}
