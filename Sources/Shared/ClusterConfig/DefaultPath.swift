// Finds the configuration file if the command line names none.

import Glibc

extension ClusterConfiguration {
    /// The name of the file that `holdfast init` writes.
    package static let fileName = "holdfast.yaml"
    /// The directory in which the package's service looks for the file.
    package static let packageDirectory = "/etc/holdfast"
    package static let packagePath = "\(packageDirectory)/\(fileName)"

    /// The value of HOLDFAST_CONFIG, or else `packagePath`.
    package static var defaultPath: String {
        let path = getenv("HOLDFAST_CONFIG").map { String(cString: $0) } ?? ""
        return path.isEmpty ? packagePath : path
    }
}
