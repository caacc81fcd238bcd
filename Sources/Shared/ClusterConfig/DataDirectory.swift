// Names a node's data directory. It must never depend on the working directory: started from
// another one, the nodes would form a second, empty cluster with the same id.

import Glibc
import TextFiles

extension NodeConfiguration {
    /// The directory that the package creates.
    package static let packageData = "/var/lib/holdfast"

    /// Returns the absolute path that `--data` or else the configuration gives.
    package func directory(overriddenBy option: String?) throws(InvalidValue) -> String {
        let given = option ?? dataDirectory
        if let given, given.utf8.first == UInt8(ascii: "/") { return given }
        // Earlier releases looked there.
        let relative = given ?? ".holdfast/\(name)"
        let found = [absolutePath(relative), "\(Self.packageData)/\(relative)"].first {
            access($0 + "/identity", F_OK) == 0
        }
        let setting = option == nil ? "'data' of \(name) in the configuration" : "--data"
        let place = given == nil ? Self.packageData : absolutePath(relative)
        let advice =
            found.map { "Its data is in \($0)" }
            ?? "For a new node, that can be \(place). A node that has run before has its data in "
            + "\(relative), below the directory from which it was started"
        throw InvalidValue("\(setting) must be the absolute path of the data directory. \(advice)")
    }
}
