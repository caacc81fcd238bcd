// A model of the state machine that is as simple as possible: dictionaries by name, and each tick
// of the clock removes everything expired. No hashes, no timer wheel, no bytes. The state machine
// must return the same outcomes.

import Bytes
import HoldfastWire

@testable import Keyspace
@testable import StateMachine

/// A model of `StateMachine`: the same commands, the same outcomes, the same reads.
struct PlainMachine {
    struct Value: Equatable {
        var bytes: ArraySlice<UInt8>
        var deadline: MachineTime?
    }

    struct Session {
        var create: CreateSession
        var createdAt: MachineTime
        var lastTouch: MachineTime
        var expiresAt: MachineTime
        var idle: UInt64
        /// Order of creation.
        var order: Int
        var version: UInt64 = 1
        /// The last sixteen requests with an id, and their outcomes.
        var remembered: [(id: RequestID, outcome: Outcome)] = []
        var fence: UInt64 = 0
        var holder: (id: RequestID, until: MachineTime)?
        var queue: [(id: RequestID, until: MachineTime)] = []
        var loggedInAt: MachineTime
        /// When a mismatch was last added to the events.
        var reportedAt: MachineTime?

        var granularity: UInt64 { max(1, min(idle / 16, 60_000)) }

        var idleExpiresAt: MachineTime? {
            idle == 0 ? nil : lastTouch.advanced(by: Milliseconds(idle + granularity))
        }

        var deadline: MachineTime { min(idleExpiresAt ?? .latest, expiresAt) }
        var login: Login { Login(assurance: create.assurance, at: loggedInAt) }

        var info: SessionInfo {
            SessionInfo(
                handle: create.handle,
                subject: create.subject,
                version: version,
                createdAt: createdAt,
                idleExpiresAt: idleExpiresAt,
                expiresAt: expiresAt
            )
        }
    }

    /// An ended session.
    struct Tombstone {
        var end: SessionEnd
        var digest: SecretDigest
        var until: MachineTime
        var note = RevocationNote()
        var link: Link?
        var isReported = false
    }

    /// The link from a rotated id to its successor.
    struct Link {
        /// The `order` of the rotated session and of its successor.
        var own: Int
        var next: Int
        var handle: SessionHandle
        var graceEndsAt: MachineTime
        var login: Login
        var sealed: ArraySlice<UInt8>
    }

    enum Entry {
        case session(Session)
        case tombstone(Tombstone)
    }

    private(set) var time = MachineTime.zero
    private(set) var values: [Key: Value] = [:]
    var entries: [SessionHandle: Entry] = [:]
    var policies: [ArraySlice<UInt8>: SessionPolicy] = [:]
    /// The last request that ended all sessions of a policy.
    private var ended: [ArraySlice<UInt8>: RequestID] = [:]
    private var created = 0

    /// Advances the clock and removes everything expired.
    mutating func advance(to time: MachineTime) {
        self.time = max(self.time, time)
        tidy()
    }

    private mutating func tidy() {
        values = values.filter { $0.value.deadline.map { $0 > time } ?? true }
        for (handle, entry) in entries {
            guard case .session(let session) = entry, session.deadline <= time else { continue }
            let until = session.deadline.advanced(by: .seconds(60))
            let digest = session.create.digest
            entries[handle] = .tombstone(Tombstone(end: .expired, digest: digest, until: until))
        }
        entries = entries.filter { entry in
            guard case .tombstone(let tombstone) = entry.value else { return true }
            return tombstone.until > time
        }
    }

    mutating func apply(_ command: Command) -> Outcome {
        let outcome = execute(command)
        tidy()
        return outcome
    }

    private mutating func execute(_ command: Command) -> Outcome {
        switch command {
        case .create(let create): return apply(create)
        case .rotate(let rotate): return apply(rotate)
        case .lock(let lock):
            guard lock.lease > .zero else { return .refused(.zeroLifetime) }
            return onLive(lock.id.handle, lock.id.digest) { $0.lock(lock, $1) }
        case .unlock(let unlock):
            return onLive(unlock.id.handle, unlock.id.digest) { $0.unlock(unlock.fence, $1) }
        case .touch(let handles): return .touched(handles.count { touch($0) })
        case .renew(let renew): return apply(renew)
        case .revoke(let revoke):
            if let shown = revoke.digest, entries[revoke.handle].map(digest(of:)) != shown {
                return .revoked(0)
            }
            let live = liveHandle(of: revoke.handle, inGrace: false)
            return .revoked(live.map { end($0, revoke.note) } == true ? 1 : 0)
        case .revokeAll(let all):
            let kept = all.except.flatMap { liveHandle(of: $0, inGrace: false) }
            let handles = list(all.subject).map(\.create.handle).filter { $0 != kept }
            return .revoked(handles.count { end($0, all.note) })
        case .setFields(let set):
            return change(set.id.handle, set.id.digest, set.request) { $0.set(set) }
        case .unsetFields(let unset):
            return change(unset.id.handle, unset.id.digest, unset.request) { $0.unset(unset) }
        case .takeField(let take):
            return change(take.id.handle, take.id.digest, take.request) { $0.take(take) }
        case .oldCall(let call): return .reply(reply(to: call))
        case .call, .transaction, .script, .keepTogether, .sessionKeys, .trim, .bind, .visit,
            .forget:
            preconditionFailure(
                "the model takes "
                    + "parsed commands"
            )
        case .misuse(let misuses):
            for misuse in misuses { report(misuse) }
            return .ok
        case .challenge(let request):
            return onLive(request.id.handle, request.id.digest) { _, _ in .refused(.noDeviceKey) }
        case .prove(let proof):
            return onLive(proof.id.handle, proof.id.digest) { _, _ in .refused(.noDeviceKey) }
        case .setPolicy(let policy): return set(policy)
        case .endPolicy(let end):
            guard policy(end.name) != nil else { return .refused(.unknownPolicy) }
            let name = Self.name(end.name)
            if let request = end.request, request == ended[name] { return .ok }
            ended[name] = end.request
            for handle in sessions(under: end.name) { _ = self.end(handle, end.note) }
            return .ok
        case .time, .attest, .raiseLevel, .user, .audited, .report, .forwarded, .limited,
            .applications, .endApplication, .patch:
            return .ok
        case .refresh, .firstUse, .handOver, .adopt, .changeSubject, .used:
            preconditionFailure("the model is of level 1")
        }
    }
}

// MARK: Sessions

extension PlainMachine {
    func session(_ handle: SessionHandle) -> Session? {
        guard case .session(let session) = entries[handle] else { return nil }
        return session
    }

    /// The subject's live sessions, oldest first.
    func list(_ subject: ArraySlice<UInt8>) -> [Session] {
        entries.keys.compactMap { session($0) }
            .filter { $0.create.subject == subject }
            .sorted { $0.order < $1.order }
    }

    private mutating func apply(_ create: CreateSession) -> Outcome {
        guard create.lifetime != .zero else { return .refused(.zeroLifetime) }
        switch entries[create.handle] {
        case .tombstone(let tombstone):
            return tombstone.digest == create.digest ? .ended(tombstone.end) : .handleTaken
        case .session(let session):
            let isSame =
                session.create.digest == create.digest && session.create.subject == create.subject
            return isSame ? .created(session.info, evicted: 0) : .handleTaken
        case nil: break
        }
        guard let policy = policy(create.policy) else { return .refused(.unknownPolicy) }
        let live = list(create.subject)
        var evicted = 0
        switch create.cap.stricter(policy.cap) {
        case .unlimited: break
        case .rejectAbove(let cap): if live.count >= cap { return .limitReached }
        case .evictAbove(let cap):
            evicted = max(0, live.count - Int(cap) + 1)
            let note = RevocationNote(reason: bytes("session limit"))
            for session in live.prefix(evicted) { _ = end(session.create.handle, note) }
        }
        created += 1
        let session = Session(
            create: create,
            createdAt: time,
            lastTouch: time,
            expiresAt: time.advanced(
                by: min(
                    create.lifetime ?? .latest,
                    policy.lifetime ?? .latest,
                    or: .seconds(43_200)
                )
            ),
            idle: Self.idle(create.idle?.count, policy),
            order: created,
            loggedInAt: time
        )
        entries[create.handle] = .session(session)
        return .created(session.info, evicted: evicted)
    }

    private mutating func touch(_ handle: SessionHandle) -> Bool {
        guard let handle = liveHandle(of: handle, inGrace: true), var session = session(handle)
        else {
            return false
        }
        session.lastTouch = time
        entries[handle] = .session(session)
        return true
    }

    private mutating func apply(_ renew: RenewSession) -> Outcome {
        let policies = policies
        let outcome = onLive(renew.id.handle, renew.id.digest) { session, time in
            guard renew.lifetime != .zero else { return .refused(.zeroLifetime) }
            let policy = policies[Self.name(session.create.policy)]
            session.lastTouch = time
            if let idle = renew.idle { session.idle = Self.idle(idle.count, policy) }
            if let lifetime = renew.lifetime {
                let latest = policy?.lifetime.map { session.createdAt.advanced(by: $0) }
                session.expiresAt = min(time.advanced(by: lifetime), latest ?? .latest)
            }
            return .renewed(session.info)
        }
        if case .renewed(let info) = outcome { extendTombstones(to: info) }
        return outcome
    }

    /// Extends the tombstones of all ids that lead to the session to its new absolute deadline.
    private mutating func extendTombstones(to info: SessionInfo) {
        for (handle, entry) in entries {
            guard case .tombstone(var tombstone) = entry, tombstone.until < info.expiresAt,
                liveHandle(of: handle, inGrace: false) == info.handle
            else { continue }
            tombstone.until = info.expiresAt
            entries[handle] = .tombstone(tombstone)
        }
    }

    /// Returns the rights of a handle: in the grace period at most those of the old id.
    func login(of handle: SessionHandle) -> Login? {
        var handle = handle
        var levels: [UInt8] = []
        var times: [MachineTime] = []
        while case .tombstone(let tombstone)? = entries[handle], let link = tombstone.link {
            levels.append(link.login.assurance)
            times.append(link.login.at)
            handle = link.handle
        }
        return session(handle).map { session in
            Login(
                assurance: levels.reduce(session.create.assurance, min),
                at: times.reduce(session.loggedInAt, min)
            )
        }
    }

    /// Changes the live session that the handle may use.
    private mutating func onLive(
        _ handle: SessionHandle,
        _ digest: SecretDigest,
        _ body: (inout Session, MachineTime) -> Outcome
    ) -> Outcome {
        guard let entry = entries[handle], self.digest(of: entry) == digest else {
            return .sessionNotFound
        }
        if let live = liveHandle(of: handle, inGrace: true), var session = session(live) {
            let outcome = body(&session, time)
            entries[live] = .session(session)
            return outcome
        }
        guard case .tombstone(let tombstone) = entry else { return .sessionNotFound }
        return .ended(tombstone.end)
    }

    private func digest(of entry: Entry) -> SecretDigest {
        switch entry {
        case .session(let session): session.create.digest
        case .tombstone(let tombstone): tombstone.digest
        }
    }

    /// Returns the handle of the live session that `handle` leads to: its own, or a successor's.
    func liveHandle(of handle: SessionHandle, inGrace: Bool) -> SessionHandle? {
        var handle = handle
        var wanted: Int?
        while let entry = entries[handle] {
            switch entry {
            case .session(let session):
                return wanted == nil || session.order == wanted ? handle : nil
            case .tombstone(let tombstone):
                guard let link = tombstone.link, wanted == nil || link.own == wanted,
                    !inGrace || link.graceEndsAt > time
                else { return nil }
                handle = link.handle
                wanted = link.next
            }
        }
        return nil
    }

    private mutating func apply(_ rotate: RotateSession) -> Outcome {
        guard let entry = entries[rotate.handle], digest(of: entry) == rotate.digest else {
            return .sessionNotFound
        }
        switch entry {
        case .session(var session):
            guard entries[rotate.successor] == nil else { return .handleTaken }
            created += 1
            let longest = policy(session.create.policy)?.grace ?? .seconds(600)
            let grace = min(rotate.grace, longest, .seconds(600))
            let provesMore = rotate.assurance != nil || rotate.client != nil
            let link = Link(
                own: session.order,
                next: created,
                handle: rotate.successor,
                graceEndsAt: time.advanced(by: grace),
                login: session.login,
                sealed: grace == .zero || provesMore ? [] : rotate.sealedSecret
            )
            let until = tombstoneDeadline(of: session)
            entries[rotate.handle] = .tombstone(
                Tombstone(end: .rotated, digest: rotate.digest, until: until, link: link)
            )
            session.create.handle = rotate.successor
            session.create.digest = rotate.successorDigest
            session.create.assurance = rotate.assurance ?? session.create.assurance
            session.create.ip = rotate.client?.ip ?? session.create.ip
            session.create.agent = rotate.client?.agent ?? session.create.agent
            if provesMore { session.loggedInAt = time }
            session.lastTouch = time
            session.order = created
            entries[rotate.successor] = .session(session)
            return rotated(session, link)
        case .tombstone(let tombstone):
            guard let link = tombstone.link else { return .ended(tombstone.end) }
            guard matches(link), let next = entries[link.handle] else { return .ended(.rotated) }
            let isNamed = link.handle == rotate.successor
            let isRetry = isNamed && digest(of: next) == rotate.successorDigest
            if isNamed, !isRetry { return .handleTaken }
            guard isRetry || link.graceEndsAt > time,
                let live = liveHandle(of: link.handle, inGrace: true), let session = session(live)
            else { return .ended(.rotated) }
            let asksMore = rotate.assurance != nil || rotate.client != nil
            let isLevel =
                !asksMore && session.create.assurance <= link.login.assurance
                && session.loggedInAt <= link.login.at
            return isRetry || isLevel ? rotated(session, link) : .ended(.rotated)
        }
    }

    /// Whether the link's successor still exists.
    private func matches(_ link: Link) -> Bool {
        switch entries[link.handle] {
        case nil: false
        case .session(let session): session.order == link.next
        case .tombstone(let tombstone): tombstone.link?.own == link.next
        }
    }

    private func rotated(_ session: Session, _ link: Link) -> Outcome {
        .rotated(
            Rotated(info: session.info, successor: link.handle, sealedSecret: link.sealed)
        )
    }

    mutating func end(_ handle: SessionHandle, _ note: RevocationNote) -> Bool {
        guard let session = session(handle) else { return false }
        let until = tombstoneDeadline(of: session)
        let digest = session.create.digest
        let tombstone = Tombstone(end: .revoked, digest: digest, until: until, note: note)
        entries[handle] = .tombstone(tombstone)
        return true
    }
}

// MARK: Fields

extension PlainMachine {
    private mutating func change(
        _ handle: SessionHandle,
        _ digest: SecretDigest,
        _ request: RequestID?,
        _ body: (inout Session) -> Outcome
    ) -> Outcome {
        onLive(handle, digest) { session, _ in
            if let known = session.remembered.first(where: { $0.id == request }) {
                return known.outcome
            }
            let outcome = body(&session)
            if case .conflict = outcome { return outcome }
            if let request {
                session.remembered.append((request, outcome))
                session.remembered = session.remembered.suffix(16)
            }
            return outcome
        }
    }
}

extension PlainMachine.Session {
    fileprivate mutating func set(_ set: SetFields) -> Outcome {
        if let wanted = set.ifVersion, wanted != version { return .conflict(version) }
        for field in set.fields {
            if let index = create.fields.firstIndex(where: { $0.name == field.name }) {
                create.fields[index] = field
            } else {
                create.fields.append(field)
            }
        }
        version += 1
        return .version(version)
    }

    fileprivate mutating func unset(_ unset: UnsetFields) -> Outcome {
        let before = create.fields.count
        create.fields.removeAll { unset.names.contains($0.name) }
        let removed = before - create.fields.count
        if removed > 0 { version += 1 }
        return .integer(removed)
    }

    private mutating func removeExpiredClaims(_ time: MachineTime) {
        if let held = holder, held.until <= time { holder = nil }
        queue = queue.filter { $0.until > time }
    }

    fileprivate mutating func lock(_ lock: LockSession, _ time: MachineTime) -> Outcome {
        removeExpiredClaims(time)
        if let held = holder {
            if held.id == lock.request { return .locked(fence: fence, until: held.until) }
            if lock.waits { enqueue(lock.request, time) } else { leave(lock.request) }
            return .lockHeld(until: held.until)
        }
        if let first = queue.first, first.id != lock.request {
            if lock.waits { enqueue(lock.request, time) } else { leave(lock.request) }
            return .lockHeld(until: first.until)
        }
        queue = Array(queue.dropFirst())
        fence += 1
        let until = time.advanced(by: lock.lease)
        holder = (lock.request, until)
        return .locked(fence: fence, until: until)
    }

    private mutating func leave(_ request: RequestID) { queue = queue.filter { $0.id != request } }

    private mutating func enqueue(_ request: RequestID, _ time: MachineTime) {
        let until = time.advanced(by: .seconds(5))
        if let index = queue.firstIndex(where: { $0.id == request }) {
            queue[index].until = until
        } else if queue.count < 64 {
            queue.append((request, until))
        }
    }

    fileprivate mutating func unlock(_ number: UInt64, _ time: MachineTime) -> Outcome {
        removeExpiredClaims(time)
        guard holder != nil, fence == number else { return .integer(0) }
        holder = nil
        return .integer(1)
    }

    fileprivate mutating func take(_ take: TakeField) -> Outcome {
        guard let index = create.fields.firstIndex(where: { $0.name == take.name }) else {
            return .value(nil)
        }
        version += 1
        return .value(create.fields.remove(at: index).value)
    }
}

// MARK: Values

extension PlainMachine {
    private func deadline(_ change: ExpiryChange, of old: Value?) -> MachineTime? {
        switch change {
        case .clear: nil
        case .keep: old?.deadline
        case .to(.at(let deadline)), .to(.onDate(let deadline)): deadline
        case .to(.after(let duration)): time.advanced(by: duration)
        }
    }

    private mutating func reply(to call: OldCall) -> RESPValue {
        switch call {
        case .set(let set): return apply(set)
        case .getAndExpire(let key, let change):
            let old = values[key]
            let new = deadline(change, of: old)
            values[key]?.deadline = new
            return .bulkOrNull(old?.bytes)
        case .getAndDelete(let key): return .bulkOrNull(values.removeValue(forKey: key)?.bytes)
        case .delete(let keys): return .number(keys.count { values.removeValue(forKey: $0) != nil })
        case .expire(let change):
            let deadline = deadline(.to(change.time), of: nil)
            return .integer(expire(change.key, deadline, change.condition) ? 1 : 0)
        case .persist(let key):
            guard values[key]?.deadline != nil else { return .integer(0) }
            values[key]?.deadline = nil
            return .integer(1)
        }
    }

    private mutating func apply(_ set: SetValue) -> RESPValue {
        let old = values[set.key]
        let isStored =
            switch set.condition {
            case .always: true
            case .ifAbsent: old == nil
            case .ifPresent: old != nil
            }
        if isStored {
            values[set.key] = Value(bytes: set.value, deadline: deadline(set.expiry, of: old))
        }
        return set.returnsOld ? .bulkOrNull(old?.bytes) : isStored ? .ok : .null
    }

    private mutating func expire(
        _ key: Key,
        _ deadline: MachineTime?,
        _ condition: SetExpiry.Condition
    ) -> Bool {
        guard let old = values[key] else { return false }
        // No expiry is infinitely late.
        let new = deadline?.millisecondsSince1970 ?? .max
        let current = old.deadline?.millisecondsSince1970 ?? .max
        let allowed =
            switch condition {
            case .always: true
            case .ifPersistent: old.deadline == nil
            case .ifExpiring: old.deadline != nil
            case .ifLater: new > current
            case .ifEarlier: new < current
            case .ifExpiringAndEarlier: old.deadline != nil && new < current
            }
        if allowed { values[key]?.deadline = deadline }
        return allowed
    }
}
