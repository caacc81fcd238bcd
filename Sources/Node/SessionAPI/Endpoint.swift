// One operation of the HTTP API: turns a body into the arguments of a command, and the command's
// reply into a body. It does no I/O, and has no rule about sessions.

import Bytes
package import Commands
package import HoldfastWire
import StateMachine

package final class Endpoint: Sendable {
    /// How the command's reply becomes an object.
    enum Reply: Sendable {
        /// The reply is a map with these members; its schema has this name.
        case map(String, [Member])
        /// The reply is the value of the only member.
        case value(Member)
        /// Like `value`, but null is a value, and says nothing about the session.
        case valueOrNull(Member)
        /// Like `value`, but 0 is this problem.
        case positive(Member, else: Problem)
        /// Like `value`, for a list whose entries the function turns into objects.
        case entries(Member, @Sendable (RESPValue) -> RESPValue)
    }

    package let path: String
    let name: String
    let summary: String
    let command: [[UInt8]]
    /// In the order of the command's arguments.
    let members: [Member]
    let reply: Reply
    /// Who may send the command.
    package let access: Access
    package let servesSupport: Bool
    /// A first option of the command that fewer users may send.
    private let restricted: (keyword: String, access: Access)?
    let keyUse: Member.KeyUse?

    init(
        _ path: String,
        _ name: String,
        _ command: String,
        _ summary: String,
        _ members: [Member],
        _ reply: Reply,
        restricted: (keyword: String, access: Access)? = nil
    ) {
        self.restricted = restricted
        (self.path, self.name, self.summary, self.members, self.reply) = (
            "/v1/" + path, name, summary, members, reply
        )
        let words = command.split(separator: " ")
        self.command = [Array("SESSION".utf8)] + words.map { Array($0.utf8) }
        let row = CommandTable.row(ofSessionCommand: String(words[0]))
        (access, servesSupport) = (row.access, row.traits.contains(.servesSupport))
        keyUse =
            members.lazy.compactMap { if case .key(let use) = $0.kind { use } else { nil } }.first
    }

    package static let byPath = Dictionary(uniqueKeysWithValues: all.map { ($0.path, $0) })

    /// Returns who may send these arguments, if they need more than `access`.
    package func stricterAccess(for arguments: [[UInt8]]) -> Access? {
        guard let restricted, arguments[command.count].elementsEqual(restricted.keyword.utf8) else {
            return nil
        }
        return restricted.access
    }

    /// Returns the command for a body. `key` is the header `Idempotency-Key`.
    package func arguments(body: [UInt8], key: ArraySlice<UInt8>?, secrets: some SessionSecrets)
        throws(Problem) -> [[UInt8]]
    {
        if let key, key.count > RequestBounds.labelBytesMax {
            throw Problem(
                .malformedRequest,
                "Idempotency-Key has more than \(RequestBounds.labelBytesMax) bytes"
            )
        }
        let values = try Member.values(
            of: members,
            in: try JSONInput(body: body),
            named: "the body"
        )
        var arguments = command
        arguments.reserveCapacity(8)
        var keyPosition = 0
        for index in members.indices {
            if let value = values[index] {
                try members[index].append(value, to: &arguments)
            } else if let fallback = members[index].fallback, let keyword = members[index].keyword {
                arguments += [Array(keyword.utf8), Array(fallback.utf8)]
            } else if case .key = members[index].kind {
                keyPosition = arguments.count
            } else if case .word = members[index].kind, let keyword = members[index].keyword {
                arguments.append(Array(keyword.utf8))
            }
        }
        guard let keyUse, key != nil || keyUse != .text else { return arguments }
        // A number is sent even without a key: a first field named REQ would be taken for the
        // option.
        var request = Array(key ?? [])
        if keyUse != .text {
            var input = ByteWriter()
            for part in [request] + (keyUse == .number ? arguments : []) {
                input.writeLengthPrefixed(part[...])
            }
            let number =
                key == nil
                ? secrets.mintRequest().rawValue
                : secrets.digest(ofSecret: input.bytes).word0 >> 1 | 1
            request = Array(String(number).utf8)
        }
        arguments.insert(contentsOf: [Array("REQ".utf8), request], at: keyPosition)
        return arguments
    }

    /// Returns the body for the command's reply. Only a session that gives access is no problem, so
    /// a caller that checks just the HTTP status lets nobody in.
    package func body(for value: RESPValue, hasKey: Bool) throws(Problem) -> [UInt8] {
        if let error = value.asError { throw Problem(error, isRepeatable: hasKey || keyUse == nil) }
        switch (reply, value) {
        case (.map, .map(let pairs)):
            if let first = pairs.first, first.hasKey("status"), !first.value.isText("valid") {
                throw Problem(session: pairs)
            }
            return value.json
        case (.valueOrNull(let member), _): return Self.object(member, value)
        case (.entries(let member, let object), .array(let entries)):
            return Self.object(member, .array(entries.map(object)))
        case (_, .null): throw Problem(session: [.init("status", .text("not-valid"))])
        case (.positive(_, else: let problem), .integer(0)): throw problem
        case (.value(let member), _), (.positive(let member, _), _):
            return Self.object(member, value)
        case (.map, _), (.entries, _):
            throw Problem(.unknown("a node sent an unexpected reply"), isRepeatable: false)
        }
    }

    private static func object(_ member: Member, _ value: RESPValue) -> [UInt8] {
        var value = value
        if case .flag = member.kind { value = .boolean(value != .integer(0)) }
        return RESPValue.map([RESPPair(key: .text(member.name), value: value)]).json
    }
}

extension JSONInput {
    init(body: [UInt8]) throws(Problem) {
        do { try self.init(parsing: body) } catch {
            throw Problem(
                .malformedBody,
                "the body is not JSON that this API reads: \(error.cause)"
            )
        }
    }
}

extension RESPValue {
    func isText(_ text: String) -> Bool {
        if case .bulk(let bytes) = self { bytes.elementsEqual(text.utf8) } else { false }
    }
}
