// Records audit events for cluster administration: changes to users, policies, members and the
// cluster level, and refused requests. Only the first shard group stores these events, to avoid
// duplicates. Two commands create them:
//
//     audited  a change and the user who requested it; creates an event only if it has an effect
//     report   events from outside the state machine: member and key changes, refused requests
//
// The exception is `forgotten`, which `Forget.swift` creates in the group of its subject.

import Bytes
import HoldfastWire
import Keyspace

/// The user and client address that requested an administrative change, taken from the connection.
package struct Requester: Equatable, Sendable {
    /// Empty if the client has not logged in, or if no client caused the event.
    package var user: ArraySlice<UInt8>
    package var address: ArraySlice<UInt8>
    /// The policy settings as written in the request, truncated to fit in an event.
    package var arguments: ArraySlice<UInt8>

    package init(
        user: some Collection<UInt8>,
        address: some Collection<UInt8>,
        arguments: some Collection<UInt8> = []
    ) {
        self.user = Array(user.prefix(Limits.reasonBytes))[...]
        self.address = Array(address.prefix(Limits.labelBytes))[...]
        self.arguments = Array(arguments.prefix(Limits.reasonBytes))[...]
    }
}

extension Command {
    /// Whether the command becomes an administrative event when it carries a `Requester`.
    package var isAdministrative: Bool {
        switch self {
        case .user, .setPolicy, .endPolicy, .raiseLevel, .sessionKeys, .applications: true
        default: false
        }
    }

    /// The command without the `.audited` wrapper, which records its `Requester`.
    package var withoutAuditWrapper: Command {
        if case .audited(let command, by: _) = self { command } else { self }
    }
}

extension StateMachine {
    /// Applies an administrative command and records an audit event for each of its effects.
    /// `UserCommand.close` has no event.
    mutating func apply(_ change: Command, by requester: Requester) -> Outcome {
        let before = (users: users, policies: policies, level: level, applications: applications)
        let rules = keyspace.sessionKeys.rules.map(\.rule)
        let outcome = apply(change)
        func emit(_ kind: SessionEvent.Kind, _ name: ArraySlice<UInt8>, _ reason: String = "") {
            report([SessionEvent(kind, of: name, reason: Array(reason.utf8)[...], by: requester)])
        }
        switch change {
        case .user(.add(let user)):
            if outcome == .ok { emit(.userAdded, user.name, user.role.name) }
        case .user(.addTo(let application, let user)):
            if outcome == .ok { emit(.userAdded, user.name, "\(user.role.name) of \(application)") }
        case .user(.move(let name, let application)):
            if users != before.users { emit(.userMoved, name, application) }
        case .applications(let change):
            switch change {
            case _ where applications == before.applications: break
            case .add(let new): emit(.applicationAdded, ArraySlice(new.name.utf8), new.text)
            case .set(let new): emit(.applicationChanged, ArraySlice(new.name.utf8), new.text)
            case .remove(let name): emit(.applicationRemoved, ArraySlice(name.utf8))
            }
            for (old, new) in zip(before.users.all, users.all) where old != new {
                emit(.userMoved, new.name, change.settings.name)
            }
        case .user(.remove(let name)):
            if outcome == .ok { emit(.userRemoved, name) }
        case .user(.change(let change)):
            guard let old = before.users.user(named: change.name),
                let new = users.user(named: change.name)
            else { break }
            if new.role != old.role { emit(.roleChanged, new.name, new.role.name) }
            if new.verifiers != old.verifiers { emit(.passwordChanged, new.name) }
            guard new.isEnabled != old.isEnabled else { break }
            emit(new.isEnabled ? .userEnabled : .userDisabled, new.name)
        case .user(.password(let name, let step)):
            guard users != before.users else { break }
            switch step {
            case .add: emit(.passwordChanged, name, "second password added")
            case .discardOld: emit(.passwordChanged, name, "old password discarded")
            case .discardNew: emit(.passwordChanged, name, "new password discarded")
            }
        // A retried or refused request leaves the policies unchanged, and gets no event.
        case .setPolicy(let policy) where policies != before.policies:
            let reason = requester.arguments
            report([SessionEvent(.policySet, of: policy.name, reason: reason, by: requester)])
        case .endPolicy(let end) where policies != before.policies:
            let reason = end.note.reason
            report([SessionEvent(.policyEnded, of: end.name, reason: reason, by: requester)])
        case .sessionKeys(.add(let rule, _)) where outcome == .reply(.ok) && !rules.contains(rule):
            let suffix = String(decoding: rule.exemptSuffix, as: UTF8.self)
            let settings = "DB \(rule.database) REMEMBER \(rule.remember.count / 1_000)"
            emit(
                .sessionKeysAdded,
                rule.prefix[...],
                settings + (suffix.isEmpty ? "" : " EXCEPT \(suffix)")
            )
        case .sessionKeys(.remove(let rule)) where outcome == .reply(.integer(1)):
            emit(.sessionKeysRemoved, rule.prefix[...], "DB \(rule.database)")
        case .raiseLevel:
            if level != before.level { emit(.levelRaised, Array("\(level)".utf8)[...]) }
        default: break
        }
        return outcome
    }

    /// Appends events to the event log, stamped with the state machine's time.
    mutating func report(_ events: [SessionEvent]) {
        for var event in events {
            event.time = time
            if event.kind == .backupTaken {
                signals.lastBackup = time.millisecondsSince1970 / 1_000
            }
            self.events.append(event)
        }
    }
}

// MARK: Encoding

extension Requester {
    func encode(into writer: inout ByteWriter) {
        writer.writeLengthPrefixed(user)
        writer.writeLengthPrefixed(address)
        writer.writeLengthPrefixed(arguments)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        user = try reader.readLengthPrefixed(limit: Limits.reasonBytes)
        address = try reader.readLengthPrefixed(limit: Limits.labelBytes)
        arguments = try reader.readLengthPrefixed(limit: Limits.reasonBytes)
    }
}

extension ByteReader {
    /// Reads events reported by nodes. Their times and ids are assigned when the entry is applied.
    mutating func readReport() throws(DecodeError) -> [SessionEvent] {
        try readList(limit: Limits.eventsPerReport, bytesMin: 1) { reader throws(DecodeError) in
            let event = try SessionEvent(from: &reader, after: 0)
            guard !event.kind.isSessionEvent else { throw .invalid("not a node event") }
            return event
        }
    }

    /// Reads a change and its `Requester`.
    mutating func readAuditedCommand() throws(DecodeError) -> Command {
        let requester = try Requester(from: &self)
        // Check the tag before decoding, or `audited` commands could be nested without limit.
        var lookahead = self
        let tag = try lookahead.readUInt8()
        guard tag != CommandTag.audited.rawValue else { throw .unknownTag(tag) }
        let change = try Command(from: &self)
        guard change.isAdministrative else { throw .unknownTag(tag) }
        return .audited(change, by: requester)
    }
}
