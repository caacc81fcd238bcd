// CLIENT, which describes, names and closes connections.

import HoldfastWire

package enum ClientCommand: Sendable {
    case id
    case name
    case setName([UInt8])
    case info
    case list(ClientFilter)
    /// `isOldForm`: the request has only an address, and its reply is no count.
    case kill(ClientFilter, isOldForm: Bool)
    /// ACL WHOAMI.
    case user
}

/// Selects the connections that meet all its conditions.
package struct ClientFilter: Sendable {
    package enum Kind: Sendable {
        case normal, subscriber
        /// Redis' links between masters and replicas, which no client port has here.
        case replication
    }

    package var ids: Set<Int64>?
    package var kind: Kind?
    package var user: [UInt8]?
    package var address: String?
    package var localAddress: String?
    /// Only connections that are older than so many seconds.
    package var ageMin: Int64?
    package var skipsSender = false
}

extension CommandTable {
    static let clients: [CommandRow] = [
        .init(
            "CLIENT subcommand [argument...]",
            "Describes and names client connections.",
            .user,
            scope: .connection,
            tariff: .arguments
        ),
        .init("CLIENT ID", "Returns the connection's id.", .user, local: .client(.id)),
        .init("CLIENT GETNAME", "Returns the connection's name.", .user, local: .client(.name)),
        .init("CLIENT SETNAME name", "Names the connection.", .user, RequestReader.clientSetName),
        .init("CLIENT SETINFO attribute value", "Has no effect.", .user, local: .reply(.ok)),
        .init("CLIENT NO-EVICT <ON|OFF>", "Has no effect.", .user, local: .reply(.ok)),
        .init("CLIENT NO-TOUCH <ON|OFF>", "Has no effect.", .user, local: .reply(.ok)),
        .init("CLIENT INFO", "Describes the connection.", .user, local: .client(.info)),
        .init(
            "CLIENT LIST [TYPE type] [ID id...]",
            "Describes this node's connections; to a user of an application, only that one's.",
            .user,
            scope: .application,
            tariff: .report,
            RequestReader.listClients
        ),
        .init(
            "CLIENT KILL filter...",
            "Closes connections of this node by ID, TYPE, USER, ADDR, LADDR, MAXAGE and SKIPME. "
                + "The role `app` reaches only those of its own user.",
            .app,
            scope: .application,
            tariff: .report,
            RequestReader.killClients
        ),
    ]
}

extension RequestReader {
    func clientSetName(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .local(.client(.setName(try clientName(frame, 2))))
    }

    /// Reads a connection name: visible ASCII characters, up to `clientNameBytesMax`.
    func clientName(
        _ frame: RequestFrame,
        _ index: Int
    ) throws(ErrorReply) -> [UInt8] {
        let name = frame.bytes(index)
        guard name.allSatisfy({ (0x21...0x7e).contains($0) }) else {
            throw ErrorReply(
                "ERR Client names cannot contain spaces, newlines or special characters."
            )
        }
        guard name.count <= RequestBounds.clientNameBytesMax else {
            throw ErrorReply(
                "ERR client name is longer than \(RequestBounds.clientNameBytesMax) bytes"
            )
        }
        return name
    }

    func listClients(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        var filter = ClientFilter()
        if frame.count == 4, frame.equals(2, "TYPE") {
            filter.kind = try clientKind(frame, 3)
        } else if frame.count > 3, frame.equals(2, "ID") {
            let ids = (3..<frame.count).compactMap(frame.integer)
            guard ids.count == frame.count - 3 else { throw ErrorReply("ERR Invalid client ID") }
            filter.ids = Set(ids)
        } else if frame.count > 2 {
            throw .syntax
        }
        return .local(.client(.list(filter)))
    }

    func killClients(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        func text(_ index: Int) -> String { Self.excerpt(frame, index, ErrorReply.excerptBytesMax) }
        guard frame.count > 3 else {
            return .local(.client(.kill(ClientFilter(address: text(2)), isOldForm: true)))
        }
        var filter = ClientFilter(skipsSender: true)
        var option = OptionCursor(frame, from: 2)
        while option.next() {
            switch option.keyword {
            case "ID":
                guard let id = frame.integer(try option.value()), id > 0 else {
                    throw ErrorReply("ERR client-id should be greater than 0")
                }
                filter.ids = [id]
            case "TYPE": filter.kind = try clientKind(frame, option.value())
            case "USER": filter.user = frame.bytes(try option.value())
            case "ADDR": filter.address = text(try option.value())
            case "LADDR": filter.localAddress = text(try option.value())
            case "MAXAGE":
                let age = try integer(frame, option.value())
                guard age > 0 else { throw ErrorReply("ERR maxage should be greater than 0") }
                filter.ageMin = age
            case "SKIPME": filter.skipsSender = try option.choose("YES", or: "NO")
            default: throw .syntax
            }
        }
        return .local(.client(.kill(filter, isOldForm: false)))
    }

    private func clientKind(_ frame: RequestFrame, _ index: Int) throws(ErrorReply)
        -> ClientFilter.Kind
    {
        let word = Self.excerpt(frame, index, ErrorReply.excerptBytesMax)
        switch word.lowercased() {
        case "normal": return .normal
        case "pubsub": return .subscriber
        case "master", "replica", "slave": return .replication
        default: throw ErrorReply("ERR Unknown client type '\(word)'")
        }
    }
}
