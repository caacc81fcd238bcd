// Opens the backup that `holdfast restore` or `holdfast verify` reads: a file, a directory or
// standard input, with all keys that may decrypt it.

import Glibc
import LogStore
package import NodeBasics
package import Sealing

package struct BackupInput {
    /// The argument that means standard input or standard output.
    package static let pipe = "-"

    /// A path, or `pipe`.
    private let file: String

    package init(_ file: String) { self.file = file }

    /// The backup's name in messages.
    package var name: String { file == Self.pipe ? "standard input" : file }

    /// Opens the backup, and checks that it is complete. `oldKeys` names further keys files.
    package func open(keys source: KeySource?, oldKeys: [String]) throws(StartError) -> OpenBackup {
        var rings = try Self.read(oldKeys)
        do {
            if let source { rings.append(try source.read()) }
        } catch {
            throw .reason(FatalReason(error))
        }
        if case .file(let path) = source { rings += RemovedKeys(of: path).readable() }
        return try open(keys: SealingKeys(nil, seals: false, oldRings: rings))
    }

    /// Without keys, only the checksums can be read.
    func open(keys: SealingKeys?) throws(StartError) -> OpenBackup {
        do {
            if file != Self.pipe, access(file + "/", F_OK) == 0 {
                return try BackupDirectory.open(file, keys: keys)
            }
            return OpenBackup(name: name, snapshots: try openFile(keys), log: nil)
        } catch {
            throw Self.failure(error, in: name)
        }
    }

    private func openFile(_ keys: SealingKeys?) throws -> BackupReader {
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
    static func failure(_ error: any Error, in name: String) -> StartError {
        switch error {
        case LogStoreError.missingKey(let key, _):
            .reason(
                .configuration(
                    "\(name) is sealed with the key \(key), which this machine's keys lack: "
                        + "pass --keys with a file that has it. 'holdfast keys remove' has kept it "
                        + "as \(RemovedKeys(of: "FILE").path(of: key)), if it was removed"
                )
            )
        case let error as LogStoreError: .reason(FatalReason(error))
        case let error as StartError: error
        case let error as SetupError: .reason(error.reason)
        default: .reason(.disk("\(error)"))
        }
    }
}
