// Reading the keys of a node again: which keys are used afterwards, and which ring is refused.

import ClusterConfig
import Foundation
import Sealing
import TestKit
import Testing

@testable import HoldfastServer
@testable import NodeStorage

@Suite("The keys of a node")
struct NodeKeysTests {
    private let path = NSTemporaryDirectory() + "holdfast-node-keys-\(UUID().uuidString)"
    private let words = RecordedLog()

    /// A node with the keys in the file.
    private func node(_ ring: KeyRing) throws -> NodeKeys {
        try KeyFile.write(ring, to: path)
        return try NodeKeys.read(AtRest(source: .file(path), seals: true))
    }

    private func reload(_ keys: NodeKeys, _ ring: KeyRing) throws -> Bool {
        try KeyFile.write(ring, to: path)
        return keys.reload(words.logger)
    }

    private func remove() { unlink(path) }

    @Test("a key that files still need must stay, and any other can go")
    func needed() throws {
        defer { remove() }
        let old = KeyRing(active: .now)
        let both = try old.addingKey(created: .now)
        let rotated = try both.activating(both.newest)
        let alone = try rotated.removing(old.active)
        let keys = try node(old)
        #expect(keys.keys.current == old.active)
        #expect(keys.inUse == nil)
        #expect(try !reload(keys, alone), "the active key is needed, whatever was noted")
        #expect(try reload(keys, both))
        #expect(keys.keys.current == old.active)
        #expect(try reload(keys, rotated))
        #expect(keys.keys.current == both.newest)
        #expect(try !reload(keys, alone), "it is not known yet whether the old one is needed")
        keys.record(journal: [both.newest])
        #expect(try !reload(keys, alone), "nor for the snapshots")
        keys.record(snapshots: [old.active, both.newest, nil])
        #expect(try !reload(keys, alone))
        keys.record(journal: [old.active])
        keys.record(snapshots: nil)
        #expect(keys.inUse == nil)
        keys.record(snapshots: [both.newest])
        #expect(try !reload(keys, alone))
        #expect(keys.inUse == [old.active, both.newest])
        keys.record(journal: [both.newest])
        #expect(try reload(keys, alone))
        #expect(try !reload(keys, alone), "they have not changed")
        #expect(keys.keys.ring?.ids.count == 1)
    }

    @Test("the previous active key may be used by data that is being stored at this moment")
    func outgoing() throws {
        defer { remove() }
        let old = KeyRing(active: .now)
        let rotated = try old.addingKey(created: .now)
        let alone = try rotated.activating(rotated.newest).removing(old.active)
        let keys = try node(old)
        // As far as reported, nothing was stored yet.
        keys.record(journal: [])
        keys.record(snapshots: [])
        #expect(try reload(keys, rotated.activating(rotated.newest)))
        #expect(keys.inUse == [old.active])
        #expect(try !reload(keys, alone))
        keys.record(journal: [rotated.newest])
        #expect(try !reload(keys, alone), "the other thread has not reported again")
        keys.record(snapshots: [])
        #expect(try reload(keys, alone))
    }

    @Test("unreadable keys change nothing, and a node without keys reads none")
    func unreadable() throws {
        defer { remove() }
        let ring = KeyRing(active: .now)
        let keys = try node(ring)
        try "nonsense".write(toFile: path, atomically: false, encoding: .utf8)
        #expect(!keys.reload(words.logger))
        remove()
        #expect(!keys.reload(words.logger))
        #expect(keys.keys.current == ring.active)
        let off = try NodeKeys.read(AtRest(source: nil, seals: false))
        #expect(!off.reload(words.logger))
        #expect(off.keys.current == nil)
    }

    @Test("with encryption off, the keys still open sealed data, and nothing new is sealed")
    func off() throws {
        defer { remove() }
        let ring = KeyRing(active: .now)
        try KeyFile.write(ring, to: path)
        let keys = try NodeKeys.read(AtRest(source: .file(path), seals: false))
        #expect(keys.keys.current == nil)
        #expect(keys.keys.begin(purpose: "a test") == nil)
        let head = SealingKeys(ring, seals: true).begin(purpose: "a test")!.head
        _ = try keys.keys.resume(head, purpose: "a test")
    }
}
