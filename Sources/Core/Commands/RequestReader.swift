// Parses requests into operations, or throws the error reply. If Redis 7.0 has the same error,
// the text is that of Redis.
//
// Each command's row in `CommandTable` names its parser. This file has the parts that they share.
//
// It must never: trap on any input, put a session's secret into a state machine command (secrets
// are hashed or encrypted here), or generate random numbers itself.

package import HoldfastWire
import Keyspace
package import StateMachine

/// Parses requests. It is a class, so that the closure that parses a command does not copy it.
package final class RequestReader: Sendable {
    package let secrets: any SessionSecrets
    let bounds: RequestBounds
    /// Whether an earlier attempt of the request may have run, so that no setting may refuse it.
    let readsRepeat: Bool
    /// The application whose requests this reader parses, and the table that it is from.
    package let application: ApplicationScope
    package let applications: ApplicationTable
    /// The secrets without the application.
    let plainSecrets: any SessionSecrets
    /// Each reader has its own copy of the table: threads would contend for the reference counts.
    private let commands: [CommandSpec]
    private let index: CommandIndex

    package init(secrets: any SessionSecrets, bounds: RequestBounds) {
        self.secrets = secrets
        self.bounds = bounds
        readsRepeat = false
        (application, applications, plainSecrets) = (.whole, ApplicationTable(), secrets)
        (commands, index) = (CommandTable.specs(), CommandIndex(CommandTable.all.map(\.name)))
    }

    /// Creates a reader that shares the table of another.
    init(
        _ other: RequestReader,
        secrets: any SessionSecrets,
        readsRepeat: Bool = false,
        for chosen: (id: ApplicationID, table: ApplicationTable)? = nil
    ) {
        applications = chosen?.table ?? other.applications
        application = chosen.map { $0.table.scope(of: $0.id) } ?? other.application
        plainSecrets = secrets
        self.secrets =
            application.id == .default
            ? secrets : ApplicationSecrets(base: secrets, application: application.id)
        self.readsRepeat = readsRepeat
        (bounds, commands, index) = (other.bounds, other.commands, other.index)
    }

    package func reader(for id: ApplicationID, in table: ApplicationTable) -> RequestReader {
        RequestReader(self, secrets: plainSecrets, readsRepeat: readsRepeat, for: (id, table))
    }

    /// Finds the command or subcommand of a request, and checks the number of arguments.
    package func command(_ frame: RequestFrame) throws(ErrorReply) -> CommandSpec {
        guard let position = self.index.position(in: frame, 0) else {
            throw Self.unknownCommand(frame)
        }
        var spec = commands[position]
        var index = 1
        while !spec.subcommands.isEmpty, index < frame.count {
            if frame.count == index + 1, frame.equals(index, "HELP") { return spec.help }
            guard let next = spec.subcommandIndex.position(in: frame, index)
            else {
                // If the number of arguments is wrong too, report that error instead.
                guard spec.row.syntax.shape.allows(frame.count) else { break }
                let word = Self.excerpt(frame, index, ErrorReply.excerptBytesMax)
                let path = Self.path(frame, index).uppercased()
                throw ErrorReply("ERR unknown subcommand '\(word)'. Try \(path) HELP.")
            }
            spec = spec.subcommands[next]
            index += 1
        }
        guard spec.row.syntax.shape.allows(frame.count),
            spec.row.parser != nil || spec.row.redis != nil
        else {
            throw .arity(Self.path(frame, index, "|"))
        }
        return spec
    }

    package func read(
        _ frame: RequestFrame,
        of command: CommandSpec,
        in scope: KeyScope = KeyScope()
    ) throws(ErrorReply) -> Operation {
        if let redis = command.row.redis { return try call(redis, frame, in: scope) }
        guard let parser = command.row.parser else { throw .arity(command.name) }
        try command.tariff.check(frame)
        do throws(ErrorReply) {
            let operation = try parser(self)(frame)
            guard command.usesKeys, var call = operation.call, let home = scope.homeSlot else {
                return operation
            }
            call.database = scope.database
            return .keyed(.pinned(to: home, Action(call)))
        } catch  where error == .malformedID {
            // Such a session cannot exist, so reply "not found" without asking a group.
            guard let reply = command.row.absent else { throw error }
            return .local(.reply(reply))
        }
    }

    package func read(_ frame: RequestFrame, in scope: KeyScope = KeyScope()) throws(ErrorReply)
        -> Operation
    {
        try read(frame, of: try command(frame), in: scope)
    }

    /// Parses a command for one group that a plan has made; `nil` if it is none.
    func step(_ frame: RequestFrame, in scope: KeyScope = KeyScope()) -> KeyedOperation? {
        guard case .keyed(var step)? = try? read(frame, in: scope) else { return nil }
        step.frame = frame
        return step
    }

    /// Whether the table has the request's first word.
    func knows(_ frame: RequestFrame) -> Bool { index.position(in: frame, 0) != nil }

    /// Returns the command and subcommand names before `index`, in lower case.
    private static func path(
        _ frame: RequestFrame,
        _ index: Int,
        _ separator: String = " "
    ) -> String {
        (0..<index).map { frame.string($0).lowercased() }.joined(separator: separator)
    }

    private static func unknownCommand(_ frame: RequestFrame) -> ErrorReply {
        var arguments = ""
        for index in 1..<frame.count {
            guard arguments.utf8.count < ErrorReply.excerptBytesMax else { break }
            let available = ErrorReply.excerptBytesMax - arguments.utf8.count
            arguments += "'\(excerpt(frame, index, available))' "
        }
        let name = excerpt(frame, 0, ErrorReply.excerptBytesMax)
        if let refusal = MissingCommands.refusal(of: name) { return refusal }
        return ErrorReply(
            "ERR unknown command '\(name)', with args beginning with: \(arguments)"
        )
    }

    /// Returns the first `count` bytes of an argument, to quote in an error reply.
    static func excerpt(_ frame: RequestFrame, _ index: Int, _ count: Int) -> String {
        frame.withBytes(index) { String(decoding: $0.prefix(count), as: UTF8.self) }
    }

    // MARK: Arguments

    func integer(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> Int64 {
        guard index < frame.count else { throw .syntax }
        guard let integer = frame.integer(index) else { throw .notInteger }
        return integer
    }

    /// Reads an integer that must lie in a range.
    func number<Number: FixedWidthInteger>(
        _ frame: RequestFrame,
        _ index: Int,
        in range: ClosedRange<Number> = Number.min...Number.max
    ) throws(ErrorReply) -> Number {
        guard let number = Number(exactly: try integer(frame, index)), range ~= number else {
            throw .notInteger
        }
        return number
    }

    func slot(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> UInt16 {
        try number(frame, index, in: 0...UInt16(HashSlot.count - 1))
    }

    /// Returns the slot in a final `SLOT n`, if there is one, and the index at which the other
    /// arguments end.
    func trailingSlot(
        _ frame: RequestFrame
    ) throws(ErrorReply) -> (slot: UInt16?, end: Int) {
        guard frame.count >= 5, frame.equals(frame.count - 2, "SLOT") else {
            return (nil, frame.count)
        }
        return (try slot(frame, frame.count - 1), frame.count - 2)
    }
}
