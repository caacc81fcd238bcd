// Writes who may do what as a table that a reviewer can read, and compares it with its file.
// HOLDFAST_REWRITE_TRANSCRIPTS=1 rewrites the file below its opening comment.

import Foundation

package struct AccessTable {
    private let callers: [String]
    /// Requests with equal answers share a section.
    private var sections: [(requests: [String], rows: [[String]])] = []

    package init(callers: [String]) { self.callers = callers }

    /// Each row is a label, and a cell for each caller.
    package mutating func add(_ request: String, _ rows: [[String]]) {
        guard let index = sections.firstIndex(where: { $0.rows == rows }) else {
            return sections.append(([request], rows))
        }
        sections[index].requests.append(request)
    }

    /// Returns the first line that differs from the file; `nil` if none does.
    package func difference(from path: String) throws -> String? {
        let old = try String(contentsOf: .checkout(path), encoding: .utf8).split(separator: "\n")
        let text = (old.prefix { $0.hasPrefix("#") }.map(String.init) + lines + [""])
            .joined(separator: "\n")
        if ProcessInfo.processInfo.environment["HOLDFAST_REWRITE_TRANSCRIPTS"] == "1" {
            try text.write(to: .checkout(path), atomically: true, encoding: .utf8)
        }
        return zip(old + ["the end"], text.split(separator: "\n") + ["the end"]).first(where: !=)
            .map { "\(path) has\n\($0)\ninstead of\n\($1)" }
    }

    private var lines: [String] {
        sections.flatMap { section in
            var lines = ["", "="]
            for request in section.requests {
                if lines[lines.count - 1].count + request.count > 110 { lines.append("=") }
                lines[lines.count - 1] += " \(request);"
            }
            return lines + ([[""] + callers] + section.rows).map(Self.line)
        }
    }

    private static func line(_ row: [String]) -> String {
        row.dropFirst().enumerated().reduce(row[0]) { line, cell in
            line + String(repeating: " ", count: max(1, 32 + 9 * cell.offset - line.count))
                + cell.element
        }
    }
}
