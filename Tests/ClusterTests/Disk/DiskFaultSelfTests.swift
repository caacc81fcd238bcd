// Tests the library of disk faults itself, with a few lines of Python: what a power cut removes and
// keeps, and what a failing call does. If it were too lenient, the tests that use it would prove
// nothing.

import Foundation
import TestConditions
import Testing

@Suite("The library of disk faults", .needs("python3"))
struct DiskFaultSelfTests {
    /// Runs Python in a directory with a file `file` of 4,096 times "o", on a disk of `size` bytes
    /// if given. Runs the script `earlier` before that, with its own fault.
    private func run(
        _ fault: DiskFault,
        size: Int? = nil,
        after earlier: (fault: DiskFault, script: String)? = nil,
        _ script: String
    ) throws -> (code: Int32, file: String?, struck: Int) {
        let directory = NSTemporaryDirectory() + "holdfast-mishap-\(UUID().uuidString)"
        let data = directory + "/data"
        try FileManager.default.createDirectory(
            atPath: data,
            withIntermediateDirectories: true
        )
        defer { try? FileManager.default.removeItem(atPath: directory) }
        let file = data + "/file"
        try String(repeating: "o", count: 4_096).write(
            toFile: file,
            atomically: false,
            encoding: .utf8
        )
        if let earlier {
            let code = try run(earlier.script, earlier.fault, in: directory, size: nil)
            #expect(code == 0, "what came before")
        }
        let code = try run(script, fault, in: directory, size: size)
        let text = try? String(contentsOfFile: file, encoding: .utf8)
        let lines = try? String(contentsOfFile: directory + "/report", encoding: .utf8)
        return (code, text, lines?.split(separator: "\n").count ?? 0)
    }

    private func run(
        _ script: String,
        _ fault: DiskFault,
        in directory: String,
        size: Int?
    ) throws -> Int32 {
        let data = directory + "/data"
        let prelude = """
            import os
            os.chdir("\(data)")
            def put(name, text):
                file = os.open(name, os.O_WRONLY | os.O_CREAT, 0o600)
                os.write(file, text.encode())
                return file

            """
        var environment = fault.environment(
            directory: data,
            armed: nil,
            report: directory + "/report"
        )
        if fault.kind == .unreadable { environment["DISK_FAULT_FILE"] = data + "/file" }
        if let size {
            let room = directory + "/room"
            try "\(size)".write(toFile: room, atomically: true, encoding: .utf8)
            environment["DISK_FAULT_ROOM"] = room
        }
        let process = NodeProcess()
        try process.start(
            ["python3", "-c", prelude + script],
            log: directory + "/log",
            program: "/usr/bin/env",
            environment: environment
        )
        return process.wait()
    }

    /// Returns what power cuts with many seeds leave of the file: its letters, sorted.
    private func remains(
        at: Int,
        after earlier: (fault: DiskFault, script: String)? = nil,
        _ script: String
    ) throws -> Set<String> {
        var remains: Set<String> = []
        for seed in 1...24 as ClosedRange<UInt64> {
            let fault = DiskFault(kind: .cut, at: at, seed: seed)
            let (code, file, struck) = try run(fault, after: earlier, script)
            #expect(code == DiskFault.cutCode)
            #expect(struck == (earlier == nil ? 1 : 2))
            let letters = file.map { Set($0).sorted().map { String($0) }.joined() }
            remains.insert(letters ?? "gone")
        }
        return remains
    }

    @Test("a power cut removes data that was not synced, or keeps all or some of its sectors")
    func unsynced() throws {
        let script = """
            file = put("file", "n" * 4096)
            os.fsync(file)
            """
        #expect(try remains(at: 2, script) == ["n", "o", "no"])
    }

    @Test("a power cut keeps data that was synced")
    func synced() throws {
        let script = """
            file = put("file", "n" * 4096)
            os.fsync(file)
            os.write(file, b"later")
            os.fsync(file)
            """
        #expect(try remains(at: 3, script) == ["n"])
    }

    @Test("data of a failed sync can be read, and is lost unless it is written again")
    func forgotten() throws {
        let script = """
            file = put("file", "n" * 4096)
            try:
                os.fsync(file)
                raise SystemExit("the sync has not failed")
            except OSError:
                os.fsync(file)
            """
        let failure = (fault: DiskFault(kind: .forgotten, at: 2), script: script)
        let reading = """
            file = os.open("file", os.O_RDWR)
            assert os.pread(file, 9999, 0) == b"n" * 4096
            """
        // Neither a sync nor a longer file restores the data, or removes more of it.
        let longer = """
            \(reading)
            os.fsync(file)
            os.pwrite(file, b"m" * 1000, 4096)
            os.fsync(file)
            os.mkdir("end")
            """
        #expect(try remains(at: 4, after: failure, longer) == ["mo"])
        // In pieces of any length.
        let writing = """
            \(reading)
            for place in range(0, 4096, 700):
                os.pwrite(file, os.pread(file, min(700, 4096 - place), place), place)
            """
        #expect(
            try remains(at: 7, after: failure, writing + "\nos.fsync(file)") == ["n", "o", "no"]
        )
        let synced = """
            \(writing)
            os.fsync(file)
            os.mkdir("end")
            """
        #expect(try remains(at: 8, after: failure, synced) == ["n"])
    }

    @Test("until its directory is synced, a file may have its old or its new name")
    func names() throws {
        let script = """
            file = put("new", "n" * 4096)
            os.fsync(file)
            os.rename("new", "file")
            directory = os.open(".", os.O_RDONLY)
            os.fsync(directory)
            os.mkdir("end")
            """
        #expect(try remains(at: 5, script) == ["n", "o"])
        #expect(try remains(at: 6, script) == ["n"])
        let removal = """
            os.unlink("file")
            os.mkdir("end")
            """
        #expect(try remains(at: 2, removal) == ["o", "gone"])
    }

    @Test("a full disk accepts what fits, refuses more, and accepts more once there is space")
    func full() throws {
        let script = """
            import sys
            def left():
                status = os.statvfs(".")
                return status.f_bavail * status.f_frsize
            def refuses(do):
                try:
                    do()
                except OSError as error:
                    return error.errno == \(ENOSPC)
                return False
            assert left() == 8192, left()
            new = put("new", "n" * 4096)
            assert refuses(lambda: os.write(new, b"n" * 4097))
            assert refuses(lambda: os.posix_fallocate(new, 0, 8193))
            assert left() == 4096, left()
            os.write(new, b"n" * 4096)
            assert left() == 0, left()
            os.pwrite(new, b"m" * 8192, 0)
            os.unlink("file")
            assert left() == 4096, left()
            os.posix_fallocate(new, 0, 12288)
            assert left() == 0, left()
            """
        let none = DiskFault(kind: .error, at: 0)
        #expect(try run(none, size: 12_288, script).code == 0)
        // Without such a disk, the script fails.
        #expect(try run(none, script).code != 0)
    }

    @Test("an unreadable sector stays unreadable under another name, and all others are readable")
    func unreadable() throws {
        let script = """
            def fails(do):
                try:
                    do()
                except OSError as error:
                    return error.errno == \(EIO)
                return False
            os.rename("file", "other")
            file = os.open("other", os.O_RDWR)
            assert os.pread(file, 512, 0) + os.pread(file, 9999, 1024) == b"o" * 3584
            assert fails(lambda: os.pread(file, 2, 511))
            assert fails(lambda: os.pread(file, 1, 1023))
            assert fails(lambda: os.read(file, 4096))
            assert os.read(file, 512) == b"o" * 512
            assert fails(lambda: os.read(file, 1))
            put("file", "n" * 4096)
            assert open("file").read() == "n" * 4096
            assert fails(lambda: os.pwrite(file, b"m" * 4095, 0))
            assert fails(lambda: os.pread(file, 1, 700))
            os.pwrite(file, b"m" * 4096, 0)
            assert os.pread(file, 4096, 0) == b"m" * 4096
            """
        let (code, file, struck) = try run(DiskFault(kind: .unreadable, at: 700), script)
        #expect(code == 0)
        #expect(file?.first == "n")
        #expect(struck == 0)
    }

    @Test("a failing call has done nothing or everything; later calls fail only if requested")
    func errors() throws {
        let script = """
            import sys
            try:
                put("file", "n" * 4096)
            except OSError as error:
                try:
                    put("file", "m" * 4096)
                except OSError:
                    sys.exit(100)
                sys.exit(error.errno)
            """
        let once = try run(DiskFault(kind: .error, at: 1, errno: ENOSPC), script)
        #expect(once.code == ENOSPC)
        #expect(once.file?.first == "m")
        let forever = try run(DiskFault(kind: .error, at: 1, isForever: true), script)
        #expect(forever.code == 100)
        #expect(forever.file?.first == "o")
        #expect(forever.struck == 2)
        let late = try run(DiskFault(kind: .late, at: 1, isForever: true), script)
        #expect(late.code == 100)
        #expect(late.file?.first == "m", "both were done")
        let beyond = try run(DiskFault(kind: .error, at: 9), script)
        #expect(beyond.code == 0)
        #expect(beyond.struck == 0)
    }
}
