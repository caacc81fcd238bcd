// Makes the path of the data directory absolute, so that every message names the directory that the
// node really uses. A relative path leads elsewhere if the node starts from another directory.

import Glibc

enum DataPath {
    static func isAbsolute(_ path: String) -> Bool { path.utf8.first == UInt8(ascii: "/") }

    static func resolve(_ path: String) -> String {
        guard !isAbsolute(path) else { return path }
        return workingDirectory.map { ($0 == "/" ? "" : $0) + "/" + path } ?? path
    }

    /// `nil` if the directory was removed, or its name is not UTF-8.
    private static var workingDirectory: String? {
        guard let name = getcwd(nil, 0) else { return nil }
        defer { free(name) }
        return String(validatingCString: name)
    }
}
