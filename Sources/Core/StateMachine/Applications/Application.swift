// The applications that share a cluster, from cluster level 4 on. Each has its own subjects,
// sessions, databases, channels and events. Records and commands name one by its number; only the
// first group knows the names (`ApplicationTable`).

import Bytes
import Keyspace

/// The number of an application. Records store it in seven bits.
package struct ApplicationID: Hashable, Sendable {
    package let number: UInt8

    /// Has the users, sessions and databases that no other has.
    package static var `default`: ApplicationID { ApplicationID(flags: 0) }
    package static let count = 128

    package init?(_ number: Int) {
        guard 0..<Self.count ~= number else { return nil }
        self.number = UInt8(number)
    }

    /// Reads a record's byte whose lowest bit is another flag.
    init(flags: UInt8) { number = flags >> 1 }

    func flags(with flag: Bool) -> UInt8 { number << 1 | (flag ? 1 : 0) }

    package var index: Int { Int(number) }

    /// For the path of each request: in other modules, `!= .default` is a generic call.
    package var isDefault: Bool { number == 0 }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let byte = try reader.readUInt8()
        guard let id = ApplicationID(Int(byte)) else { throw .unknownTag(byte) }
        self = id
    }
}

/// Some of the databases that clients can select.
package struct DatabaseSet: Equatable, Sendable {
    var bits: UInt16

    package static var all: DatabaseSet { DatabaseSet(bits: .max) }

    package func contains(_ database: UInt8) -> Bool { bits >> database & 1 != 0 }

    package var numbers: [UInt8] { (0..<UInt8(Database.selectable)).filter(contains) }
}

extension DatabaseSet {
    init(_ numbers: [UInt8]) { bits = numbers.reduce(0) { $0 | 1 << $1 } }
}

/// What belongs to an application.
package struct ApplicationScope: Equatable, Sendable {
    package let id: ApplicationID
    package let databases: DatabaseSet

    /// That of the default application in a cluster without others.
    package static var whole: ApplicationScope { ApplicationScope(id: .default, databases: .all) }
}

package struct Application: Equatable, Sendable {
    /// Safe in a path, a label and a terminal; see `isName`.
    package let name: String
    /// Connections start in the first. Empty for the default application, which has all others.
    package internal(set) var databases: [UInt8] = []
    /// The most memory that it may use on a node; 0 for no limit.
    package internal(set) var memoryBytesMax = 0
    /// Its number stays taken, because its events and tombstones may remain.
    package internal(set) var isRemoved = false

    package static let nameBytesMax = 32

    /// Whether the text has lower-case letters, digits, `-` and `_`, and begins with no sign.
    package static func isName(_ text: some Collection<UInt8>) -> Bool {
        func isPlain(_ byte: UInt8) -> Bool {
            UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte
                || UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte
        }
        return text.count <= nameBytesMax && text.first.map(isPlain) == true
            && text.allSatisfy { isPlain($0) || "-_".utf8.contains($0) }
    }
}

/// Whose event this is. A session key's event names its database, because its group does not know
/// who has that.
package struct EventOwner: Equatable, Sendable {
    /// An application's number, or that of a database plus `ApplicationID.count`.
    let byte: UInt8

    package static var `default`: EventOwner { EventOwner(byte: 0) }

    /// Returns the application, given the one that has a database.
    func application(_ owner: (_ database: UInt8) -> ApplicationID) -> ApplicationID {
        ApplicationID(Int(byte)) ?? owner(byte - UInt8(ApplicationID.count))
    }

    package func isIn(_ scope: ApplicationScope) -> Bool {
        byte < ApplicationID.count
            ? byte == scope.id.number : scope.databases.contains(byte - UInt8(ApplicationID.count))
    }
}

extension EventOwner {
    init(_ application: ApplicationID) { byte = application.number }

    /// Database 0 always belongs to the default application.
    init(database: UInt8) { byte = database == 0 ? 0 : UInt8(ApplicationID.count) + database }

    init(from reader: inout ByteReader) throws(DecodeError) {
        byte = try reader.readUInt8()
        guard byte < ApplicationID.count + Database.selectable else { throw .unknownTag(byte) }
    }
}
