// Explains the errors of `FileManager`, whose own descriptions are for programmers.

import FoundationEssentials
import Glibc

extension Error {
    /// The system's text for the error, such as "Permission denied".
    package var systemReason: String {
        let code = ((self as? CocoaError)?.underlying as? POSIXError)?.code
        return code.map { String(cString: strerror($0.rawValue)) } ?? "\(self)"
    }
}
