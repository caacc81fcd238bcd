// The commands stored in the Raft log. They are the only way to change a shard group's state.
//
// Byte strings are slices of the entry they were decoded from; nothing is copied until a record is
// stored. A command is a tag and its fields. A case that wraps a struct is documented at that
// struct, which also has the format of its fields.

package import Bytes
package import Keyspace

/// A replicated write. Each command is copied several times, so large or rare cases are indirect.
package enum Command: Equatable, Sendable {
    indirect case create(CreateSession)
    /// Records a use of each session. One command batches many validations.
    case touch([SessionHandle])
    indirect case renew(RenewSession)
    indirect case revoke(RevokeSession)
    indirect case revokeAll(RevokeSubject)
    indirect case setFields(SetFields)
    indirect case unsetFields(UnsetFields)
    indirect case takeField(TakeField)
    indirect case rotate(RotateSession)
    indirect case refresh(RefreshSession)
    case firstUse([FirstUse])
    indirect case handOver(HandOver)
    indirect case adopt(AdoptFields)
    indirect case changeSubject(ChangeSubject)
    indirect case lock(LockSession)
    indirect case unlock(UnlockSession)
    /// Records that ids were misused.
    case misuse([Misuse])
    indirect case challenge(ChallengeSession)
    indirect case prove(ProveSession)
    indirect case setPolicy(SessionPolicy)
    /// Ends the sessions that were created under a policy.
    indirect case endPolicy(EndPolicy)
    /// Changes the users that may connect.
    indirect case user(UserCommand)

    /// Any Redis command that writes.
    indirect case call(Call)
    /// The commands between MULTI and EXEC.
    indirect case transaction(Transaction)
    /// What a script has done at the leader. A forwarded one has its reply in RESP, for a repeat.
    indirect case script(Transaction, reply: ArraySlice<UInt8>)
    /// Puts database 0 of a new cluster into group 0.
    case keepTogether
    /// A Redis command that was logged at level 1 or 2.
    indirect case oldCall(OldCall)

    /// Does nothing itself; its entry advances the state machine's clock.
    case time
    /// The hashes of the replicas' states at an earlier entry, which `Replica` compares to detect
    /// corruption. Changes nothing except the count of commands.
    indirect case attest(Attestation)
    /// Raises the group to this level, from the next command on. A node that does not support the
    /// level must stop before applying it (`Replica`).
    case raiseLevel(ClusterLevel)
    /// Applies the command, and records who requested it in an audit event.
    indirect case audited(Command, by: Requester)
    /// Records audit events that a node has reported.
    case report([SessionEvent])
    /// Applies the command, unless an earlier attempt has been applied.
    indirect case forwarded(Command, ForwardID)
    /// Applies the command, unless it could add too much.
    indirect case limited(Command, GrowthLimit)
    indirect case bind(BindSession)
    case visit([Visit])
    indirect case forget(ForgetSubject)
    indirect case sessionKeys(SessionKeyChange)
    indirect case trim(Trim)
    indirect case applications(ApplicationChange)
    indirect case endApplication(EndApplication)
    indirect case patch(Patch)
    indirect case used(Uses)
}

extension Command {
    /// Whether the command is refused if disk space is short. For memory its price decides.
    package var addsState: Bool {
        switch self {
        case .call(let call): call.command.flags.contains(.grows)
        case .transaction(let transaction), .script(let transaction, _): transaction.grows
        case .forwarded(let command, _), .limited(let command, _): command.addsState
        case .create, .oldCall(.set), .setFields, .rotate, .patch: true
        case .changeSubject(let change): !change.fields.isEmpty
        // A phone that cannot refresh is logged out, and a login that has begun must not stop
        // halfway.
        case .refresh, .bind, .firstUse, .handOver, .adopt: false
        case .touch, .renew, .revoke, .revokeAll, .unsetFields, .takeField, .lock, .unlock, .misuse,
            .challenge, .prove, .setPolicy, .endPolicy, .user, .oldCall, .time, .attest,
            .raiseLevel, .keepTogether, .used,
            .audited, .report, .sessionKeys, .trim, .visit, .forget, .applications, .endApplication:
            false
        }
    }

    /// The lowest level at which a leader may log the command. A command that the previous release
    /// cannot read needs `.latest`.
    package var level: ClusterLevel {
        switch self {
        case .raiseLevel(let level): level
        case .audited(let command, _), .forwarded(let command, _), .limited(let command, _):
            command.level
        case .call(let call): call.isNew ? .latest : .floor
        case .patch(let patch): patch.call.isNew ? .latest : .floor
        case .transaction(let transaction), .script(let transaction, _):
            transaction.calls.contains(where: \.isNew) || transaction.buildsOnDrafts
                ? .latest : .floor
        case .forget(let forget) where !forget.isInOwnGroup: .latest
        case .create(let create) where create.parent != nil: .latest
        case .rotate(let rotate) where rotate.grace == RotateSession.untilUsed: .latest
        case .revokeAll(let revoke) where revoke.bound != nil: .latest
        case .setPolicy(let policy) where policy.reuse == .report: .latest
        case .revoke, .revokeAll, .forget: databases == .all ? .floor : .latest
        case .sessionKeys(.add(let rule, _)): rule.remember == .zero ? .latest : .floor
        case .user(.add(let user)), .user(.addTo(_, let user)):
            user.role == .backup ? .latest : .floor
        case .user(.change(let change)): change.role == .backup ? .latest : .floor
        default: .floor
        }
    }

    /// Removes what the previous release cannot read, and has no need for: it has no attached
    /// keys, and reports a reused token without being asked.
    package mutating func lower(to level: ClusterLevel) {
        guard level < .latest else { return }
        databases = .all
        switch self {
        case .audited(var command, let requester):
            command.lower(to: level)
            self = .audited(command, by: requester)
        case .setPolicy(var policy) where policy.reuse == .report:
            policy.reuse = .tokens
            self = .setPolicy(policy)
        default: break
        }
    }
}

/// The first byte of each command. Part of the log format: never renumbered. Session commands use
/// 1...31, `OldCall` 32...37, housekeeping 64 and above.
enum CommandTag: UInt8 {
    case create = 1
    case touch = 2
    case renew = 3
    case revoke = 4
    case revokeAll = 5
    case setFields = 6
    case unsetFields = 7
    case takeField = 8
    case rotate = 9
    case lock = 10
    case unlock = 11
    case misuse = 12
    case challenge = 13
    case prove = 14
    case setPolicy = 15
    case endPolicy = 16
    case user = 17
    /// The same commands, followed by their options of level 3.
    case create3 = 18
    case rotate3 = 19
    case revoke3 = 20
    case refresh = 21
    case firstUse = 22
    case handOver = 23
    case adopt = 24
    case changeSubject = 25
    case bind = 26
    case visit = 27
    case forget = 28
    /// An application's number, and one of its commands.
    case ofApplication = 29
    case endApplication = 30
    case rotate5 = 31
    case call = 38
    case transaction = 39
    case script = 40
    case limited = 41
    case sessionKeys = 42
    case patch = 43
    case revokeAll6 = 44
    case forgetKeys = 45
    /// A set of databases, and a command that can end their attached keys.
    case inDatabases = 46
    case revokeAll7 = 47
    case time = 64
    case attest = 65
    case raiseLevel = 66
    case audited = 67
    case report = 68
    case forwarded = 69
    case keepTogether = 70
    case trim = 71
    case applications = 72
    case trim5 = 73
    case forwarded6 = 74
    case used = 75
}

extension Command {
    package func encode(into writer: inout ByteWriter) {
        if let application {
            if databases != .all { writer.write(.inDatabases) { $0.write(databases.bits) } }
            if application != .default {
                writer.write(.ofApplication) { $0.write(application.number) }
            }
        }
        switch self {
        case .create(let fields):
            writer.write(fields.level == .first ? .create : .create3) { fields.encode(into: &$0) }
        case .renew(let fields): writer.write(.renew, fields.encode)
        case .revoke(let fields):
            writer.write(fields.level == .first ? .revoke : .revoke3, fields.encode)
        case .revokeAll(let fields): writer.write(fields.tag, fields.encode)
        case .setFields(let fields): writer.write(.setFields, fields.encode)
        case .unsetFields(let fields): writer.write(.unsetFields, fields.encode)
        case .takeField(let fields): writer.write(.takeField, fields.encode)
        case .rotate(let fields):
            let later: CommandTag = fields.level == .third ? .rotate3 : .rotate5
            writer.write(fields.level == .first ? .rotate : later, fields.encode)
        case .refresh(let fields): writer.write(.refresh, fields.encode)
        case .bind(let fields): writer.write(.bind, fields.encode)
        case .forget(let fields):
            writer.write(fields.isInOwnGroup ? .forget : .forgetKeys, fields.encode)
        case .visit(let visits): writer.write(.visit, visits) { $1.encode(into: &$0) }
        case .handOver(let fields): writer.write(.handOver, fields.encode)
        case .adopt(let fields): writer.write(.adopt, fields.encode)
        case .changeSubject(let fields): writer.write(.changeSubject, fields.encode)
        case .lock(let fields): writer.write(.lock, fields.encode)
        case .unlock(let fields): writer.write(.unlock, fields.encode)
        case .challenge(let fields): writer.write(.challenge, fields.encode)
        case .prove(let fields): writer.write(.prove, fields.encode)
        case .setPolicy(let fields): writer.write(.setPolicy, fields.encode)
        case .endPolicy(let fields): writer.write(.endPolicy, fields.encode)
        case .user(let fields): writer.write(.user, fields.encode)
        case .attest(let fields): writer.write(.attest, fields.encode)
        case .call(let call): writer.write(.call, call.encode)
        case .patch(let patch): writer.write(.patch, patch.encode)
        case .transaction(let transaction): writer.write(.transaction, transaction.encode)
        case .script(let effects, let reply):
            writer.write(.script, effects.encode)
            writer.writeLengthPrefixed(reply)
        case .keepTogether: writer.write(.keepTogether) { _ in }
        case .sessionKeys(let change): writer.write(.sessionKeys, change.encode)
        case .applications(let change): writer.write(.applications, change.encode)
        case .endApplication(let step): writer.write(.endApplication, step.encode)
        case .trim(let trim): writer.write(trim.level == .fourth ? .trim : .trim5, trim.encode)
        case .oldCall(let call): call.encode(into: &writer)
        case .touch(let handles): writer.write(.touch, handles) { $0.write($1) }
        case .used(let uses): writer.write(.used, uses.encode)
        case .misuse(let misuses): writer.write(.misuse, misuses) { $1.encode(into: &$0) }
        case .firstUse(let uses): writer.write(.firstUse, uses) { $1.encode(into: &$0) }
        case .report(let events):
            writer.write(.report, events) { $1.encode(into: &$0, as: $1.id, after: 0) }
        case .time: writer.write(.time) { _ in }
        case .raiseLevel(let level): writer.write(.raiseLevel) { $0.write(level.rawValue) }
        case .audited(let command, let requester):
            writer.write(.audited, requester.encode)
            command.encode(into: &writer)
        case .forwarded(let command, let id):
            writer.write(id.isExtended ? .forwarded6 : .forwarded, id.encode)
            if id.isExtended { id.encodeExtension(into: &writer) }
            command.encode(into: &writer)
        case .limited(let command, let limit):
            writer.write(.limited, limit.encode)
            command.encode(into: &writer)
        }
    }

    /// Reads one command. An unknown tag is an error.
    package init(from reader: inout ByteReader) throws(DecodeError) {
        let byte = try reader.readUInt8()
        switch CommandTag(rawValue: byte) {
        case .create: self = .create(try .init(from: &reader, at: .first))
        case .create3: self = .create(try .init(from: &reader, at: .third))
        case .renew: self = .renew(try .init(from: &reader))
        case .revoke: self = .revoke(try .init(from: &reader, at: .first))
        case .revoke3: self = .revoke(try .init(from: &reader, at: .third))
        case .revokeAll, .revokeAll6, .revokeAll7:
            self = .revokeAll(try .init(from: &reader, tag: byte))
        case .setFields: self = .setFields(try .init(from: &reader))
        case .unsetFields: self = .unsetFields(try .init(from: &reader))
        case .takeField: self = .takeField(try .init(from: &reader))
        case .rotate: self = .rotate(try .init(from: &reader, at: .first))
        case .rotate3: self = .rotate(try .init(from: &reader, at: .third))
        case .rotate5: self = .rotate(try .init(from: &reader, at: .fifth))
        case .refresh: self = .refresh(try .init(from: &reader))
        case .bind: self = .bind(try .init(from: &reader))
        case .handOver: self = .handOver(try .init(from: &reader))
        case .adopt: self = .adopt(try .init(from: &reader))
        case .changeSubject: self = .changeSubject(try .init(from: &reader))
        case .lock: self = .lock(try .init(from: &reader))
        case .unlock: self = .unlock(try .init(from: &reader))
        case .challenge: self = .challenge(try .init(from: &reader))
        case .prove: self = .prove(try .init(from: &reader))
        case .setPolicy: self = .setPolicy(try .init(from: &reader))
        case .endPolicy: self = .endPolicy(try .init(from: &reader))
        case .user: self = .user(try .init(from: &reader))
        case .attest: self = .attest(try .init(from: &reader))
        case .call: self = .call(try .init(from: &reader))
        case .patch: self = .patch(try .init(from: &reader))
        case .transaction: self = .transaction(try .init(from: &reader))
        case .script:
            self = .script(
                try .init(from: &reader),
                reply: try reader.readLengthPrefixed(limit: KeyspaceLimits.transactionBytes)
            )
        case .keepTogether: self = .keepTogether
        case .sessionKeys: self = .sessionKeys(try .init(from: &reader))
        case .inDatabases: self = try reader.readCommandInDatabases()
        case .ofApplication: self = try reader.readCommandOfApplication()
        case .applications: self = .applications(try .init(from: &reader))
        case .endApplication: self = .endApplication(try .init(from: &reader))
        case .trim: self = .trim(try .init(from: &reader, at: .fourth))
        case .trim5: self = .trim(try .init(from: &reader, at: .fifth))
        case .touch: self = .touch(try reader.readHandles())
        case .used: self = .used(try .init(from: &reader))
        case .misuse:
            self = .misuse(
                try reader.readList(limit: Limits.misusesPerCommand, bytesMin: 18, Misuse.init)
            )
        case .firstUse:
            self = .firstUse(
                try reader.readList(limit: Limits.handlesPerTouch, bytesMin: 32, FirstUse.init)
            )
        case .visit:
            self = .visit(
                try reader.readList(limit: Limits.handlesPerTouch, bytesMin: 18, Visit.init)
            )
        case .forget, .forgetKeys: self = .forget(try .init(from: &reader, tag: byte))
        case .report: self = .report(try reader.readReport())
        case .time: self = .time
        case .raiseLevel: self = .raiseLevel(ClusterLevel(rawValue: try reader.readUInt8()))
        case .audited: self = try reader.readAuditedCommand()
        case .forwarded: self = try reader.readForwardedCommand(isExtended: false)
        case .forwarded6: self = try reader.readForwardedCommand(isExtended: true)
        case .limited: self = try reader.readLimitedCommand()
        case nil: self = .oldCall(try OldCall(tag: byte, from: &reader))
        }
    }
}

extension ByteReader {
    mutating func readHandles() throws(DecodeError) -> [SessionHandle] {
        try readList(limit: Limits.handlesPerTouch, bytesMin: 16) { reader throws(DecodeError) in
            try reader.readHandle()
        }
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ tag: CommandTag, _ fields: (inout ByteWriter) -> Void) {
        write(tag.rawValue)
        fields(&self)
    }

    fileprivate mutating func write<Element>(
        _ tag: CommandTag,
        _ list: [Element],
        _ each: (inout ByteWriter, Element) -> Void
    ) {
        write(tag.rawValue)
        writeCount(list.count)
        for element in list { each(&self, element) }
    }
}
