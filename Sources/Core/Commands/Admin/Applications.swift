// `HOLDFAST APPS`, which manages the applications of the cluster, and the steps by which its
// `ApplicationsPlan` asks a group or a node.

import Bytes
import HoldfastWire
import Keyspace
package import StateMachine

package enum ApplicationsRequest: Equatable, Sendable {
    case list
    /// A forced change may take away or reorder databases that have keys.
    case change(ApplicationChange, isForced: Bool = false)
    /// Ends the sessions, and deletes the keys, of the application with this name.
    case empty(String)

    /// The limits of an application's memory, other than 0 for none. A smaller number holds few
    /// sessions or none, and was probably meant as megabytes.
    package static let memoryLimits = 64_000...Quota.bytesMax
}

extension CommandTable {
    private static let settings = "[DATABASES list] [MAXMEMORY bytes] [USER name]..."

    static let applications: [CommandRow] = [
        .init(
            "HOLDFAST APPS subcommand [argument...]",
            "Manages the applications of the cluster.",
            .admin
        ),
        .init(
            "HOLDFAST APPS LIST",
            "Lists the applications and the databases, with what they store.",
            .monitor,
            { _ in { _ in .multiGroup(.applications(.list)) } }
        ),
        .init(
            "HOLDFAST APPS ADD name \(settings)",
            "Adds an application. The list has numbers, separated by commas. The users move to it.",
            .admin,
            RequestReader.changeApplication
        ),
        .init(
            "HOLDFAST APPS SET name \(settings) [FORCE]",
            "Changes an application's databases, or its limit; 0 means none.",
            .admin,
            RequestReader.changeApplication
        ),
        .init(
            "HOLDFAST APPS EMPTY name",
            "Ends the sessions of an application, and deletes its keys.",
            .admin,
            RequestReader.emptyApplication
        ),
        .init(
            "HOLDFAST APPS REMOVE name",
            "Removes an application that has no users, sessions or keys.",
            .admin,
            RequestReader.removeApplication
        ),
        .init(
            "HOLDFAST APPS HAS name list",
            "Returns 1 if the application has exactly these databases at this node.",
            .node,
            RequestReader.hasStep
        ),
        .init(
            "HOLDFAST APPS USAGE slot",
            "Returns what one group stores of each application.",
            .node,
            RequestReader.usageStep
        ),
        .init(
            "HOLDFAST APPS SWEEP slot number position",
            "Ends some sessions of an application in one group.",
            .node,
            RequestReader.endStep
        ),
    ]
}

extension RequestReader {
    func applicationName(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> String {
        guard frame.withBytes(index, { Application.isName($0) }) else {
            throw ErrorReply(
                "ERR an application's name has 1 to \(Application.nameBytesMax) lower-case "
                    + "letters, digits, '-' and '_', and begins with a letter or a digit"
            )
        }
        return frame.string(index)
    }

    fileprivate func changeApplication(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        var settings = ApplicationSettings(name: try applicationName(frame, 3))
        let isForced = !frame.count.isMultiple(of: 2) && frame.equals(frame.count - 1, "FORCE")
        var option = OptionCursor(frame, from: 4, to: frame.count - (isForced ? 1 : 0))
        while option.next() {
            switch option.keyword {
            case "DATABASES": settings.databases = try databases(frame, option.value())
            case "USER" where settings.users.count < Limits.users:
                settings.users.append(try userName(frame, option.value()))
            case "MAXMEMORY":
                let bytes = try number(frame, option.value(), in: 0...Quota.bytesMax)
                guard bytes == 0 || ApplicationsRequest.memoryLimits ~= bytes else {
                    throw ErrorReply(
                        "ERR MAXMEMORY counts bytes, and \(bytes) are too few: give at least "
                            + "\(ApplicationsRequest.memoryLimits.lowerBound), or 0 for no limit"
                    )
                }
                settings.memoryBytesMax = bytes
            default: throw .syntax
            }
        }
        let change: ApplicationChange = frame.equals(2, "ADD") ? .add(settings) : .set(settings)
        return .multiGroup(.applications(.change(change, isForced: isForced)))
    }

    private func databases(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> [UInt8] {
        guard frame.byteCount(index) > 0 else { return [] }
        let parts = frame.bytes(index).split(
            separator: UInt8(ascii: ","),
            maxSplits: Database.selectable,
            omittingEmptySubsequences: false
        )
        let numbers = parts.compactMap { DecimalText.parse($0) }.compactMap(UInt8.init(exactly:))
        guard !numbers.contains(0) else {
            throw ErrorReply(
                "ERR database 0 stays with the default application; choose from 1 to 15"
            )
        }
        guard Set(numbers).count == parts.count, numbers.allSatisfy({ $0 < Database.selectable })
        else {
            throw ErrorReply("ERR databases are different numbers from 1 to 15, such as 1,2")
        }
        return numbers
    }

    fileprivate func emptyApplication(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .multiGroup(.applications(.empty(try applicationName(frame, 3))))
    }

    fileprivate func removeApplication(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .multiGroup(.applications(.change(.remove(try applicationName(frame, 3)))))
    }

    fileprivate func hasStep(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = applications.id(named: try applicationName(frame, 3).utf8)
        let own = id.flatMap { applications[$0]?.databases } ?? []
        return .local(.reply(.integer(try databases(frame, 4) == own ? 1 : 0)))
    }

    fileprivate func usageStep(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .keyed(slot: try slot(frame, 3), action: .usage)
    }

    fileprivate func endStep(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let position = try number(frame, 5, in: 0...KeyspaceLimits.recordSlots)
        guard let id = ApplicationID(try number(frame, 4)) else { throw .notInteger }
        return .keyed(slot: try slot(frame, 3), action: .end(id, from: position))
    }
}

extension Action {
    /// The reply is one string: the group's `Usage`, its members, and its `ApplicationTable`.
    static var usage: Action {
        .readGroup { machine, members in
            var writer = ByteWriter(capacity: 256)
            machine.usage.encode(into: &writer)
            writer.writeCount(members.count)
            for member in members { writer.writeVarint(member) }
            machine.applications.encode(into: &writer)
            return .bulk(writer.bytes[...])
        }
    }

    static func end(_ id: ApplicationID, from position: Int) -> Action {
        .write(.endApplication(EndApplication(id, from: position))) { $0.reply }
    }
}
