// Makes the path of the data directory absolute, so that every message names the directory that the
// node really uses. A relative path leads elsewhere if the node starts from another directory.

import Glibc
import Logging

enum DataPath {
    /// Returns the absolute path, and logs it.
    static func resolve(_ path: String, _ logger: Logger) -> String {
        guard path.utf8.first != UInt8(ascii: "/") else {
            logger.notice("using the data directory", metadata: ["directory": "\(path)"])
            return path
        }
        let absolute = workingDirectory.map { ($0 == "/" ? "" : $0) + "/" + path } ?? path
        logger.warning(
            """
            the data directory depends on the working directory: set 'data' or --data to the \
            absolute path of this node's data
            """,
            metadata: ["directory": "\(absolute)"]
        )
        return absolute
    }

    /// `nil` if the directory was removed, or its name is not UTF-8.
    private static var workingDirectory: String? {
        guard let name = getcwd(nil, 0) else { return nil }
        defer { free(name) }
        return String(validatingCString: name)
    }
}
