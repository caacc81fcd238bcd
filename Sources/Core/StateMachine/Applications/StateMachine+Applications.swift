// Applies the commands that concern applications, and names the application of other commands.
//
// A command with a secret needs no number: the application is a part of the secret's digest. One
// that names a subject or a bare handle has the number before it in the log, unless that is 0.

package import Bytes
import Keyspace

/// One step in ending all sessions of an application.
package struct EndApplication: Equatable, Sendable {
    package var id: ApplicationID
    /// The first record to look at.
    package var position: Int

    package init(_ id: ApplicationID, from position: Int) {
        (self.id, self.position) = (id, position)
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id.number)
        writer.writeCount(position)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try ApplicationID(from: &reader)
        position = try reader.readCount(limit: KeyspaceLimits.recordSlots)
    }
}

extension StateMachine {
    /// Returns the position of the next step; 0 after the last.
    mutating func apply(_ step: EndApplication) -> Outcome {
        let note = RevocationNote(reason: ArraySlice("application ended".utf8))
        let end = min(step.position + Limits.sweepStepsPerEntry, records.slots)
        for slot in RecordID(min(step.position, end))..<RecordID(end)
        where isSession(slot) && ApplicationID(ofRecord: records.payload(slot)) == step.id {
            if let record = recordIfLive(slot) { revoke(record, note, at: time) }
        }
        return .integer(end == records.slots || sessionUsage[step.id].sessions.count == 0 ? 0 : end)
    }

    /// Returns the application of a session or a tombstone.
    package func application(of handle: SessionHandle) -> ApplicationID? {
        storedRecord(handle, hash: hash(handle)).map {
            ApplicationID(ofRecord: records.payload($0))
        }
    }
}

extension Command {
    /// The application of a command that names a subject or a bare handle.
    var application: ApplicationID? {
        switch self {
        case .create(let create): create.application
        case .revoke(let revoke): revoke.application
        case .revokeAll(let revoke): revoke.application
        case .changeSubject(let change): change.application
        case .forget(let forget): forget.application
        default: nil
        }
    }

    /// The databases whose attached keys the command can end: those of its application, which a
    /// group does not know.
    package var databases: DatabaseSet {
        get {
            switch self {
            case .revoke(let revoke): revoke.databases
            case .revokeAll(let revoke): revoke.databases
            case .forget(let forget): forget.databases
            case .forwarded(let command, _): command.databases
            default: .all
            }
        }
        set {
            switch self {
            case .revoke(let revoke): self = .revoke(with(revoke, \.databases, newValue))
            case .revokeAll(let revoke): self = .revokeAll(with(revoke, \.databases, newValue))
            case .forget(let forget): self = .forget(with(forget, \.databases, newValue))
            case .forwarded(let command, let id):
                self = .forwarded(with(command, \.databases, newValue), id)
            default: break
            }
        }
    }
}

private func with<Fields, Value>(
    _ fields: Fields,
    _ path: WritableKeyPath<Fields, Value>,
    _ value: Value
) -> Fields {
    var fields = fields
    fields[keyPath: path] = value
    return fields
}

extension ByteReader {
    mutating func readCommandInDatabases() throws(DecodeError) -> Command {
        let databases = DatabaseSet(bits: try readUInt16())
        // Check the tag before decoding, or commands could be nested without limit.
        var lookahead = self
        let tag = try lookahead.readUInt8()
        guard tag < CommandTag.time.rawValue, tag != CommandTag.inDatabases.rawValue,
            tag != CommandTag.limited.rawValue
        else {
            throw .unknownTag(tag)
        }
        let command = with(try Command(from: &self), \.databases, databases)
        guard command.databases != .all else { throw .unknownTag(tag) }
        return command
    }

    mutating func readCommandOfApplication() throws(DecodeError) -> Command {
        let id = try ApplicationID(from: &self)
        guard id != .default else { throw .invalid("the default application has no prefix") }
        let tag = try readUInt8()
        switch CommandTag(rawValue: tag) {
        case .create, .create3:
            let level: ClusterLevel = tag == CommandTag.create.rawValue ? .first : .third
            return .create(with(try CreateSession(from: &self, at: level), \.application, id))
        case .revoke, .revoke3:
            let level: ClusterLevel = tag == CommandTag.revoke.rawValue ? .first : .third
            return .revoke(with(try RevokeSession(from: &self, at: level), \.application, id))
        case .revokeAll, .revokeAll6, .revokeAll7:
            return .revokeAll(with(try RevokeSubject(from: &self, tag: tag), \.application, id))
        case .changeSubject:
            return .changeSubject(with(try ChangeSubject(from: &self), \.application, id))
        case .forget, .forgetKeys:
            return .forget(with(try ForgetSubject(from: &self, tag: tag), \.application, id))
        default: throw .unknownTag(tag)
        }
    }
}
