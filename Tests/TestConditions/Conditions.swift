// The reasons for which a plain `swift test` skips tests. `scripts/test` skips none of these.

import Foundation
package import Testing

private let isScripted = ProcessInfo.processInfo.environment["HOLDFAST_TEST"] != nil

private struct MissingProgram: Error, CustomStringConvertible {
    var description: String
}

/// Returns the path of a program in PATH, or in the directory of servers, which PATH lacks for
/// users other than root.
package func installed(_ program: String) throws -> String {
    let directories = (ProcessInfo.processInfo.environment["PATH"] ?? "") + ":/usr/sbin"
    let paths = directories.split(separator: ":").map { "\($0)/\(program)" }
    guard let path = paths.first(where: FileManager.default.isExecutableFile) else {
        throw MissingProgram(description: "\(program) is not installed")
    }
    return path
}

extension Trait where Self == ConditionTrait {
    /// Skips the test if the program is not installed; under `scripts/test`, fails it.
    package static func needs(_ program: String) -> Self {
        .enabled("\(program) is not installed") {
            (isScripted ? try installed(program) : try? installed(program)) != nil
        }
    }

    /// Skips tests with real deadlines if all tests run at once: they would wait for a thread
    /// behind those that compute for minutes.
    package static var realTime: Self {
        let isApart = CommandLine.arguments.contains {
            $0.hasPrefix("--filter") || $0 == "--no-parallel"
        }
        return .enabled(
            if: isScripted || isApart,
            "cannot run beside all other tests: use --filter, --no-parallel or scripts/test"
        )
    }
}
