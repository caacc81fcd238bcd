// The keys file: who may read it, and that it is replaced atomically.

import Glibc
import Testing

@testable import Sealing

@Suite("A keys file")
struct KeyFileTests {
    @Test("is read as it was written, and only its owner has access")
    func roundTrip() throws {
        let directory = try TemporaryDirectory()
        let path = directory.file("keys")
        for ring in [try testRing(1), try testRing(64), try testRing(2)] {
            try KeyFile.write(ring, to: path)
            #expect(try KeyFile.read(path) == ring)
            #expect(try directory.bytes("keys") == ring.encoded)
            #expect(try directory.mode("keys") == 0o600)
            #expect(try directory.names() == ["keys"])
        }
    }

    @Test("has its path quoted for a shell, even if a combining mark follows a quote")
    func quoting() {
        #expect("a'b".shellWord == "'a'\\''b'")
        #expect("a'\u{301}b".shellWord == "'a'\\''\u{301}b'")
    }

    @Test("is rejected if other users have access, except read access for a group of the process")
    func modes() throws {
        let directory = try TemporaryDirectory()
        let path = directory.file("keys")
        let ring = try testRing()
        try directory.make("keys", ring.encoded)
        var count = 0
        for others in UInt32(1)...0o077 where others != 0o040 {
            #expect(chmod(path, 0o600 | others) == 0)
            let error = KeySourceError.openToOthers(path, mode: 0o600 | others)
            #expect(throws: error) { _ = try KeyFile.read(path) }
            #expect("\(error)".contains("chmod 600 \(path)"))
            count += 1
        }
        #expect(count == 62)
        for own in [0o400, 0o600, 0o700, 0o440, 0o640] as [UInt32] {
            #expect(chmod(path, own) == 0)
            #expect(try KeyFile.read(path) == ring)
        }
    }

    @Test(
        "can be readable for a group only if the process is in it, or root is the user or the group"
    )
    func groups() {
        let process = KeyFileAccess(groups: [1000, 2000])
        let root = KeyFileAccess(groups: [0], isRoot: true)
        var file = stat()
        for (group, mode, isAllowed) in [
            (2000, 0o440, true), (0, 0o440, true), (3000, 0o440, false), (3000, 0o400, true),
            (2000, 0o460, false), (2000, 0o444, false), (0, 0o450, false),
        ] as [(gid_t, mode_t, Bool)] {
            file.st_gid = group
            file.st_mode = S_IFREG | mode
            #expect(process.allows(file) == isAllowed, "group \(group), mode \(mode)")
            // Root manages the files of services.
            #expect(root.allows(file) == (isAllowed || mode == 0o440))
        }
        #expect(KeyFileAccess.current.groups.contains(getegid()))
    }

    @Test("keeps its group's read access when it is replaced")
    func keptGroup() throws {
        let directory = try TemporaryDirectory()
        try directory.make("keys", try testRing(1).encoded, mode: 0o440)
        try KeyFile.write(try testRing(2), to: directory.file("keys"))
        #expect(try directory.mode("keys") == 0o640)
        #expect(chmod(directory.file("keys"), 0o644) == 0)
        try KeyFile.write(try testRing(3), to: directory.file("keys"))
        #expect(try directory.mode("keys") == 0o600)
    }

    @Test("is rejected if it belongs to another user", .enabled(if: geteuid() == 0))
    func owners() throws {
        let directory = try TemporaryDirectory()
        let path = directory.file("keys")
        let ring = try testRing()
        try KeyFile.write(ring, to: path)
        #expect(chown(path, 12_345, 0) == 0)
        #expect(throws: KeySourceError.otherOwner(path, owner: 12_345)) {
            _ = try KeyFile.read(path)
        }
        // If this user replaced the file, its owner would lose access.
        #expect(throws: KeySourceError.otherOwner(path, owner: 12_345)) {
            try KeyFile.write(ring, to: path)
        }
    }

    @Test("is a regular file: a missing file, a directory and a pipe are rejected at once")
    func kinds() throws {
        let directory = try TemporaryDirectory()
        let path = directory.file("keys")
        #expect(throws: KeySourceError.missingFile(path)) { _ = try KeyFile.read(path) }
        #expect(throws: KeySourceError.notAFile(directory.path)) {
            _ = try KeyFile.read(directory.path)
        }
        #expect(throws: KeySourceError.notAFile(directory.path)) {
            try KeyFile.write(try testRing(), to: directory.path)
        }
        #expect(mkfifo(path, 0o600) == 0)
        #expect(throws: KeySourceError.notAFile(path)) { _ = try KeyFile.read(path) }
        let nowhere = directory.file("nowhere/keys")
        #expect(throws: KeySourceError.missingFile(nowhere)) { _ = try KeyFile.read(nowhere) }
        #expect(throws: KeySourceError.self) { try KeyFile.write(try testRing(), to: nowhere) }
    }

    @Test("is read through a link, and never written over one")
    func links() throws {
        let directory = try TemporaryDirectory()
        let ring = try testRing()
        try KeyFile.write(ring, to: directory.file("keys"))
        let link = directory.file("link")
        #expect(symlink("keys", link) == 0)
        #expect(try KeyFile.read(link) == ring)
        #expect(throws: KeySourceError.notAFile(link)) { try KeyFile.write(ring, to: link) }
        #expect(try KeyFile.read(link) == ring)
    }

    @Test("that is invalid is reported with the reason")
    func contents() throws {
        let directory = try TemporaryDirectory()
        let path = directory.file("keys")
        let cases: [([UInt8], KeyRingError)] = [
            ([], .missingHeader), (Array(try testRing().encoded.dropLast(9)), .checksumMismatch),
            (text(["holdfast keys 2"]), .unknownFormat(2)),
            ([UInt8](repeating: 10, count: 16 * 1024 + 1), .tooLong),
            ([UInt8](repeating: 10, count: 1024 * 1024), .tooLong),
        ]
        for (bytes, error) in cases {
            try directory.make("keys", bytes)
            #expect(throws: KeySourceError.unreadable(source: path, error)) {
                _ = try KeyFile.read(path)
            }
        }
    }

    @Test("is replaced despite leftovers of a crash, and stays if it cannot be replaced")
    func leftovers() throws {
        let directory = try TemporaryDirectory()
        let path = directory.file("keys")
        let (old, new) = (try testRing(1), try testRing(2))
        try directory.make("keys.new", Array("half a ring".utf8), mode: 0o666)
        try KeyFile.write(old, to: path)
        #expect(try directory.mode("keys") == 0o600)
        #expect(try directory.names() == ["keys"])
        // A directory cannot be unlinked.
        #expect(mkdir(path + ".new", 0o700) == 0)
        #expect(throws: KeySourceError.self) { try KeyFile.write(new, to: path) }
        #expect(try KeyFile.read(path) == old)
    }
}
