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
    package func open(keys source: KeySource?, oldKeys: [String]) throws(FatalReason) -> OpenBackup
    {
        var rings: [KeyRing] = []
        do throws(KeySourceError) {
            for path in oldKeys { rings.append(try KeyFile.read(path)) }
            if let source { rings.append(try source.read()) }
        } catch .missingFile(let path) where oldKeys.contains(path) {
            throw .usage("--keys names \(path), which does not exist")
        } catch {
            throw FatalReason(error)
        }
        if case .file(let path) = source { rings += RemovedKeys(of: path).readable() }
        return try open(keys: SealingKeys(nil, seals: false, oldRings: rings))
    }

    /// Without keys, only the checksums can be read.
    func open(keys: SealingKeys?) throws(FatalReason) -> OpenBackup {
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
                throw FatalReason.usage(
                    "standard input is a terminal: pipe a backup into it, or name a file"
                )
            }
            return try BackupReader(receivingFrom: STDIN_FILENO, named: name, keys: keys)
        }
        guard access(file, R_OK) == 0 else {
            let reason = String(cString: strerror(errno))
            throw FatalReason.usage("\(file) cannot be read: \(reason)")
        }
        guard FileStatus(file)?.isRegular == true else {
            throw FatalReason.usage(
                "\(file) is not a regular file; pass '-' to read from standard input"
            )
        }
        return try BackupReader(path: file, keys: keys)
    }

    /// Converts an error that occurred while the backup was used.
    static func failure(_ error: any Error, in name: String) -> FatalReason {
        switch error {
        case LogStoreError.missingKey(let key, _):
            .configuration(
                "\(name) is sealed with the key \(key), which this machine's keys lack: "
                    + "pass --keys with a file that has it. 'holdfast keys remove' has kept it "
                    + "as \(RemovedKeys(of: "FILE").path(of: key)), if it was removed"
            )
        case let error as LogStoreError: FatalReason(error)
        case let error as FatalReason: error
        default: .disk("\(error)")
        }
    }
}
