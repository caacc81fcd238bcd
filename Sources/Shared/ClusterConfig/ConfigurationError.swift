// Reports an error in a configuration, with all that is needed to correct it: the file, the line,
// the key and the valid values.

/// The reason why a configuration is invalid.
package struct ConfigurationError: Error, Hashable, Sendable, CustomStringConvertible {
    package var file: String
    /// The line, counted from 1; `nil` if the error has no single line.
    package var line: Int?
    package var problem: String

    package init(file: String, line: Int? = nil, problem: String) {
        self.file = file
        self.line = line
        self.problem = problem
    }

    package var description: String {
        if let line { "\(file):\(line): \(problem)" } else { "\(file): \(problem)" }
    }
}

/// Why a value is refused, in words that follow the name of its setting or option.
package struct InvalidValue: Error, CustomStringConvertible {
    package let problem: String
    package var description: String { "it \(problem)" }

    package init(_ problem: String) { self.problem = problem }
}
