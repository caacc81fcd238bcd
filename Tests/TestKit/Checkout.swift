package import Foundation

extension URL {
    /// Returns a file of the repository, by its path from the root.
    package static func checkout(_ path: String) -> URL {
        URL(fileURLWithPath: #filePath + "/../../../" + path).standardized
    }
}
