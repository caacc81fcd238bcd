// A command that a release has recorded with its data, and the parts of the reply that matter.

import Testing

struct ReleasedStep: Decodable {
    var user: String
    var send: [Pattern]
    var has: Pattern

    enum Pattern: Decodable {
        /// A null, or a missing field.
        case null
        /// A text, a number, or the first word of an error.
        case text(String)
        case list([Pattern])
        /// Some fields of a reply in which names and values alternate.
        case fields([String: Pattern])

        init(from decoder: any Decoder) throws {
            let value = try decoder.singleValueContainer()
            if value.decodeNil() {
                self = .null
            } else if let text = try? value.decode(String.self) {
                self = .text(text)
            } else if let number = try? value.decode(Int64.self) {
                self = .text("\(number)")
            } else if let items = try? value.decode([Pattern].self) {
                self = .list(items)
            } else {
                self = .fields(try value.decode([String: Pattern].self))
            }
        }

        func matches(_ reply: RawClient.Reply) -> Bool {
            switch (self, reply) {
            case (.null, .null): true
            case (.text(let expected), .text(let found)):
                found == expected || found.hasPrefix("-\(expected) ")
            case (.list(let expected), .list(let found)):
                found.count == expected.count && zip(expected, found).allSatisfy { $0.matches($1) }
            case (.fields(let expected), .list(let found)):
                expected.allSatisfy { name, pattern in
                    let index = stride(from: 1, to: found.count, by: 2)
                        .first { found[$0 - 1] == .text(name) }
                    return pattern.matches(index.map { found[$0] } ?? .null)
                }
            default: false
            }
        }
    }

    /// Sends the command on a connection of `user`, and checks the reply.
    func check(on client: RawClient) throws {
        var command: [String] = []
        for case .text(let argument) in send { command.append(argument) }
        client.send(command: command)
        let reply = try client.nestedReply()
        #expect(has.matches(reply), "\(user): \(command) got \(reply.texts)")
    }
}
