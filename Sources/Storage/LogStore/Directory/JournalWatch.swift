// Notices when a file of the journal vanishes from the directory of a running node, for example by
// a cleaning job. An open file can still be written and synced, but the next start would not find
// it. It can also be read, so a copy can take its place.
//
// It must never overwrite a file, or write to another file system than the journal's: the path may
// lead to other data by now, or to a mount point whose disk returns later.

import FoundationEssentials
import Glibc

package struct JournalWatch {
    private struct File {
        let name: String
        let original: FileStatus
        var copy: FileStatus?
    }

    private let directory: String
    private var files: [File]

    /// The store must be recovered: from then on these files stay open, and are never replaced.
    package init(_ store: LogStore) {
        let path = store.directory.path
        directory = path
        files = [
            DataDirectory.databaseName, DataDirectory.walName, DataDirectory.votesName,
            DataDirectory.sidecarName,
        ].compactMap { name in FileStatus(path + name).map { File(name: name, original: $0) } }
    }

    /// The path of a file that is gone, or is another file now.
    package var lostFile: String? {
        files.first { !$0.original.isSameFile(as: FileStatus(directory + $0.name)) }
            .map { directory + $0.name }
    }

    /// Writes copies of the lost files. The store must not be written meanwhile, nor
    /// afterwards: it would still use the originals.
    package mutating func save(progress: () -> Void) throws(LogStoreError) {
        guard FileStatus(directory)?.device == files.first?.original.device else {
            throw .io(call: "finding \(directory)", reason: "it is gone, or on another disk")
        }
        var missing: [Int] = []
        for (index, file) in files.enumerated() {
            guard let found = FileStatus(directory + file.name) else {
                missing.append(index)
                continue
            }
            guard found.isSameFile(as: file.original) || found.isSameFile(as: file.copy) else {
                throw .io(call: "writing \(directory + file.name)", reason: "another file is there")
            }
        }
        for index in missing {
            try copy(files[index], progress)
            files[index].copy = FileStatus(directory + files[index].name)
        }
    }

    private func copy(_ file: File, _ progress: () -> Void) throws(LogStoreError) {
        let open = (try? FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd")) ?? []
        let source = open.compactMap { CInt($0) }
            .first { file.original.isSameFile(as: FileStatus(descriptor: $0)) }
        guard let source else {
            throw .io(
                call: "reading \(directory + file.name)",
                reason: "it is not in /proc/self/fd"
            )
        }
        let target = try UnfinishedFile(in: directory)
        target.makesPauses = false
        var chunk = [UInt8](repeating: 0, count: 1 << 20)
        while true {
            let count = pread(source, &chunk, chunk.count, off_t(target.byteCount))
            guard count >= 0 else { throw .unreadable(directory + file.name) }
            guard count > 0 else { return try target.commit(as: String(file.name.dropFirst())) }
            try target.append(chunk[..<count])
            progress()
        }
    }
}

extension FileStatus {
    fileprivate func isSameFile(as other: FileStatus?) -> Bool {
        device == other?.device && number == other?.number
    }
}
