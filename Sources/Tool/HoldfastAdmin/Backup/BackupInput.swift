// Opens the backup that `holdfast restore` or `holdfast verify` reads: a file or standard input,
// with all keys that may decrypt it.

import ClusterConfig
import Glibc
import LogStore
import NodeBasics
import NodeData
import RaftCore
import Sealing
import StateMachine

package struct BackupInput {
    /// The argument that means standard input or standard output.
    package static let pipe = "-"

    /// A path, or `pipe`.
    private let file: String

    package init(_ file: String) { self.file = file }

    /// The backup's name in messages.
    package var name: String { file == Self.pipe ? "standard input" : file }

    /// Opens the backup, and checks that it is complete. `ring` has the keys of `source`, and
    /// `oldKeys` names further keys files. Throws `StartError` or `LogStoreError`.
    func open(_ ring: KeyRing?, of source: KeySource?, oldKeys: [String]) throws -> BackupReader {
        var old = try Self.read(oldKeys)
        if case .file(let path) = source { old += RemovedKeys(of: path).readable() }
        let keys = SealingKeys(ring, seals: false, oldRings: old)
        guard file != Self.pipe else {
            guard isatty(STDIN_FILENO) == 0 else {
                throw StartError.reason(
                    .usage("standard input is a terminal: pipe a backup into it, or name a file")
                )
            }
            return try BackupReader(receivingFrom: STDIN_FILENO, named: name, keys: keys)
        }
        guard access(file, R_OK) == 0 else {
            let reason = String(cString: strerror(errno))
            throw StartError.reason(.usage("\(file) cannot be read: \(reason)"))
        }
        guard FileStatus(file)?.isRegular == true else {
            throw StartError.reason(
                .usage("\(file) is not a regular file; pass '-' to read from standard input")
            )
        }
        return try BackupReader(path: file, keys: keys)
    }

    private static func read(_ keysFiles: [String]) throws(StartError) -> [KeyRing] {
        do throws(KeySourceError) {
            return try keysFiles.map { (path) throws(KeySourceError) in try KeyFile.read(path) }
        } catch .missingFile(let path) {
            throw .reason(.usage("--keys names \(path), which does not exist"))
        } catch {
            throw .reason(FatalReason(error))
        }
    }

    /// Converts an error that occurred while the backup was used.
    func failure(_ error: any Error) -> StartError {
        switch error {
        case LogStoreError.missingKey(let key, _):
            .reason(
                .configuration(
                    "\(name) is sealed with the key \(key), which the configuration's keys lack: "
                        + "pass --keys with a file that has it. 'holdfast keys remove' has kept it "
                        + "as \(RemovedKeys(of: "FILE").path(of: key)), if it was removed"
                )
            )
        case let error as LogStoreError: .reason(FatalReason(error))
        case let error as StartError: error
        default: .reason(.disk("\(error)"))
        }
    }
}

extension BackupReader {
    /// Decrypts and decodes the state of a group.
    func stateMachine(of group: GroupID) throws(LogStoreError) -> StateMachine {
        try StateMachine.load(
            from: { (consume) throws(LogStoreError) in try self.sections(of: group, consume) },
            invalid: { self.invalid(group, $0) }
        )
    }
}

extension BackupHeader {
    /// When the backup was taken; 1970 if the time is invalid.
    var taken: CreationTime {
        CreationTime(unixSeconds: Int64(clamping: takenAt / 1_000)) ?? CreationTime(unixSeconds: 0)!
    }
}
