// An item of the setting `skip-commands`: one command of a group's log, which the nodes leave out
// because they die when they apply it. A node logs the text, and an operator copies it:
//
//     GROUP-INDEX-TERM-OFFSET-CHECK        for example 3-1207-2-0-5f0a91c2

import Bytes
package import RaftCore

package struct SkippedCommand: Hashable, Sendable, CustomStringConvertible {
    package var group: GroupID
    package var entry: LogPosition
    /// The number of commands that precede this one in its entry.
    package var offset: Int
    /// A hash of the other fields, the cluster, and all commands that were skipped earlier.
    package var check: UInt32

    package init(group: GroupID, entry: LogPosition, offset: Int, check: UInt32 = 0) {
        (self.group, self.entry, self.offset, self.check) = (group, entry, offset, check)
    }

    /// Parses `description`; `nil` for any other text.
    package init?(_ text: String) {
        let parts = text.split(separator: "-")
        guard parts.count == 5, let group = UInt16(parts[0]), let index = UInt64(parts[1]),
            let term = UInt64(parts[2]), let offset = Int(parts[3]),
            let check = UInt32(parts[4], radix: 16)
        else { return nil }
        let entry = LogPosition(term: Term(term), index: LogIndex(index))
        self.init(group: GroupID(group), entry: entry, offset: offset, check: check)
        guard description == text else { return nil }
    }

    package var description: String {
        "\(group.rawValue)-\(entry.index.rawValue)-\(entry.term.rawValue)-\(offset)-"
            + check.hexadecimal
    }
}
