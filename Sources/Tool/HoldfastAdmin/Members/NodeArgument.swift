// Finds the node that an operator means by a name or an id. A name may be a number, so the same
// text can mean two nodes; `name:TEXT` and `id:NUMBER` choose between them.

package import ClusterConfig
package import RaftCore

/// The meaning of a command-line argument that is a node's name or id.
package enum NodeArgument: Hashable, Sendable {
    /// The id may be that of no known node.
    case node(NodeID)
    /// The text is neither a known name nor a number.
    case unknown
    /// The text is one node's name and may be another's id. Carries the error message.
    case ambiguous(String)

    /// Returns the ids of all nodes with the name in `text`, ascending. A node on a new disk may
    /// have the name of an older member.
    package static func namesakes(_ text: String, among nodes: [NodeConfiguration]) -> [NodeID] {
        nodes.filter { [$0.name, "name:" + $0.name].contains(text) }.map(\.id).sorted()
    }

    /// Ids up to `highestID` count as in use even if `nodes` lacks them.
    package init(_ text: String, among nodes: [NodeConfiguration], highestID: UInt64) {
        guard let named = nodes.first(where: { $0.name == text }) else {
            let id: NodeID?
            if text.hasPrefix("name:") {
                let name = String(text.dropFirst("name:".count))
                id = nodes.first(where: { $0.name == name })?.id
            } else {
                let digits = text.hasPrefix("id:") ? String(text.dropFirst("id:".count)) : text
                id = UInt64(digits).map { NodeID($0) }
            }
            self = id.map { NodeArgument.node($0) } ?? .unknown
            return
        }
        guard let number = UInt64(text), number != 0, number != named.number,
            number <= highestID || nodes.contains(where: { $0.number == number })
        else {
            self = .node(named.id)
            return
        }
        self = .ambiguous(
            "'\(text)' is the name of the node with id \(named.number), but may also be another "
                + "node's id: write 'name:\(text)' or 'id:\(number)'"
        )
    }
}
