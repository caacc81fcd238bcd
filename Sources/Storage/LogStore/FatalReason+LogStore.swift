// Maps the errors of the store and of its keys to exit codes.

package import NodeBasics
package import Sealing

extension DurableFile {
    /// Reads a small file like `read`, for a start that cannot go on if that fails.
    package static func readAtStart(_ path: String, bytesMax: Int) throws(FatalReason) -> [UInt8]? {
        do { return try read(path, bytesMax: bytesMax) } catch { throw .smallFile(error) }
    }
}

extension FatalReason {
    /// Converts the error of a small file that cannot be read or written; the log is not affected.
    package static func smallFile(_ error: LogStoreError) -> FatalReason {
        if case .damage(let damage) = error { .disk("\(damage)") } else { .disk("\(error)") }
    }

    /// Converts a failure to read the keys. This is a configuration error, because the keys are not
    /// stored with the data.
    package init(_ error: KeySourceError) { self = .configuration("\(error)") }

    package init(_ error: LogStoreError) {
        let text = "\(error)"
        switch error {
        case .damage: self = .damage(text)
        case .missingKey, .noSpaceToSeal: self = .configuration(text)
        case .io, .noSpace, .namesNotDurable: self = .disk(text)
        case .unsuitable, .unknownFormat, .inUse, .unfinishedRestore: self = .refused(text)
        case .entryTooLarge, .invalidSnapshot, .closed: self = .bug(text)
        }
    }
}
