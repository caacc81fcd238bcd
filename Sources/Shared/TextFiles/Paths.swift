// Splits paths at bytes, and lists directories.

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

/// Splits a path into its directory, which is empty or ends with a slash, and its last name.
package func splitPath(_ path: String) -> (directory: String, name: String) {
    let name = path.utf8.reversed().prefix { $0 != UInt8(ascii: "/") }.reversed()
    let directory = path.utf8.dropLast(name.count)
    return (String(decoding: directory, as: UTF8.self), String(decoding: name, as: UTF8.self))
}

/// Returns the names in a directory of `splitPath`; none if it cannot be read.
package func fileNames(in directory: String) -> [String] {
    (try? FileManager.default.contentsOfDirectory(atPath: directory + ".")) ?? []
}

/// Returns the path from the root, without `.` and repeated slashes. The file need not exist.
package func absolutePath(_ path: String) -> String {
    let slash = UInt8(ascii: "/")
    let start = path.utf8.first == slash ? "" : FileManager.default.currentDirectoryPath
    let names = Array("\(start)/\(path)".utf8).split(separator: slash)
        .filter { $0 != [UInt8(ascii: ".")] }
    return "/" + String(decoding: Array(names.joined(separator: [slash])), as: UTF8.self)
}
