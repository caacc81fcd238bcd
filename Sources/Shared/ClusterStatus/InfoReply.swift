// Parses the reply to INFO into lines by name. Nodes of other releases may have more or fewer
// lines.

package import ClusterConfig
import HoldfastWire
package import Transport

package struct InfoReply {
    private(set) var lines: [(name: Substring, value: Substring)] = []

    package init(_ text: String) {
        // Values include the names of nodes, which may have any character but a space or a control.
        for line in text.utf8.split(whereSeparator: { "\r\n".utf8.contains($0) }) {
            guard line.first != UInt8(ascii: "#"),
                let colon = line.firstIndex(of: UInt8(ascii: ":"))
            else { continue }
            lines.append((Substring(line[..<colon]), Substring(line[colon...].dropFirst())))
        }
    }

    /// Asks for one section, or for the default ones.
    package static func fetch(
        _ node: NodeConfiguration,
        section: String? = nil,
        using encryption: Encryption,
        timeout: Duration = .seconds(1)
    ) async throws(ProbeError) -> InfoReply {
        let arguments = ["INFO", section].compactMap(\.self)
        let reply = try await NodeProbe.send(node, arguments, using: encryption, timeout: timeout)
        guard case .bulk(let text) = try reply.unlessError() else { throw .unexpectedReply }
        return InfoReply(String(decoding: text, as: UTF8.self))
    }

    /// Returns the value of a line; `nil` if there is none or it is empty.
    package subscript(name: String) -> String? {
        lines.first { $0.name == name }.flatMap { $0.value.isEmpty ? nil : String($0.value) }
    }

    /// Returns the number in a line; 0 if the line is missing or is not a number.
    package func number(_ name: String) -> Int { self[name].flatMap { Int($0) } ?? 0 }

    /// Parses a value of the form `name=value,name=value`.
    package static func fields(_ text: Substring) -> [Substring: Substring] {
        var fields: [Substring: Substring] = [:]
        for field in text.split(separator: ",") {
            let pair = field.split(separator: "=", maxSplits: 1)
            if pair.count == 2 { fields[pair[0]] = pair[1] }
        }
        return fields
    }

    /// The lines of the groups, in order.
    package var groups: [[Substring: Substring]] {
        lines.filter { $0.name.hasPrefix("group") && $0.value.hasPrefix("role=") }
            .map { Self.fields($0.value) }
    }
}

/// The state of a node's disk, as INFO reports it.
package enum DiskCondition: String, Sendable {
    case ok
    /// A write takes too long.
    case stalled
    /// The disk is nearly full: commands that add data are refused.
    case low
    /// The disk is full: nothing can be written.
    case full
    /// A `StorageFault` spoils the node's copy of the data.
    case failing
    /// The node reports a state that this version does not know.
    case unknown
}
