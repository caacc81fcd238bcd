// Gives keys owners, and finds and ends the keys of an owner. An attachment follows its key's
// RENAME, and ends with the key's mark (`Keyspace+SessionKeys.swift`).
//
// It must never forget an owner while the key exists or may still get its first save: a logout
// everywhere would miss that session.

package import Bytes
import HoldfastWire

extension Keyspace {
    package var attachmentCount: Int { attachmentIndex.byHandle.count }

    /// Returns the attachments of a subject, oldest first, also those whose keys are still to come.
    package func attachments(of subject: ArraySlice<UInt8>, in databases: [UInt8]) -> [Attachment] {
        guard attachmentCount > 0 else { return [] }
        return databases.flatMap { database in
            recordIDs(in: attachmentIndex.bySubject, hash(subject, in: database)).map(attachment)
                .filter { $0.subject == subject && $0.key.database == database }
        }.sorted { $0.time < $1.time }
    }

    /// Returns at least the length of that list for one database, without reading it.
    package func attachmentCount(of subject: ArraySlice<UInt8>, in database: UInt8) -> Int {
        guard attachmentIndex.memoryBytes[Int(database)] > 0 else { return 0 }
        let hash = hash(subject, in: database)
        return attachmentIndex.bySubject.candidates(for: hash).count { $0.hash == hash }
    }

    /// Returns the attachments of a key.
    package func owners(of handle: SessionHandle) -> [Attachment] {
        ownerRecords(of: handle).map(attachment)
    }

    func ownerRecords(of handle: SessionHandle) -> [RecordID] {
        guard attachmentCount > 0 else { return [] }
        return recordIDs(in: attachmentIndex.byHandle, UInt32(truncatingIfNeeded: handle.high))
            .filter { attachment($0).handle == handle }
    }

    /// The order within an index differs between replicas, and that of record numbers does not.
    private func recordIDs(in index: HashIndex, _ hash: UInt32) -> [RecordID] {
        index.candidates(for: hash).filter { $0.hash == hash }.map(\.record).sorted()
    }

    private func hash(_ subject: ArraySlice<UInt8>, in database: UInt8) -> UInt32 {
        hash(subject) ^ UInt32(database)
    }

    func attachment(_ record: RecordID) -> Attachment {
        guard let attachment = try? Attachment(records.payload(record)) else {
            preconditionFailure("attachments are checked when they are stored")
        }
        return attachment
    }

    // MARK: Changes

    /// Runs `KEY.ATTACH key subject ip agent device`, and returns the key's handle.
    static func attach(_ keyspace: inout Keyspace, _ call: Call) throws(ErrorReply) -> RESPValue {
        guard call.database < Database.selectable,
            max(call[2].count, call[4].count) <= Attachment.textBytesMax,
            max(call[3].count, call[5].count) <= Attachment.labelBytesMax
        else { throw .syntax }
        let (key, subject) = (call.key(1), call[2])
        let rule = keyspace.requireBuiltInRule(in: key.database, with: .owners)
        let handle = keyspace.sessionKeys.rules[rule].handle(of: key.name)
        // An earlier key of this name must not take the new owner with it.
        let entry = keyspace.entry(key)
        keyspace.discardFlushed(namedLike: entry)
        let owners = keyspace.owners(of: handle)
        guard !owners.contains(where: { $0.subject == subject }) else { return .handle(handle) }
        guard owners.count < Attachment.perKeyMax else {
            throw ErrorReply(
                "ERR a key has at most \(Attachment.perKeyMax) owners; give each login a new id"
            )
        }
        if keyspace.attachmentCount(of: subject, in: key.database) >= Attachment.perSubjectMax,
            let oldest = keyspace.attachments(of: subject, in: [key.database]).first
        {
            keyspace.end(oldest)
        }
        let new = Attachment(
            key: key,
            handle: handle,
            time: keyspace.time,
            subject: subject,
            ip: call[3],
            agent: call[4],
            device: call[5]
        )
        // The key may become a session only now.
        if let record = entry.record { keyspace.count(record, key, by: -1) }
        keyspace.insert(new, until: keyspace.time.advanced(by: SessionKeyRule.rememberDefault))
        if let record = entry.record, let rule = keyspace.count(record, key, by: 1) {
            keyspace.note(handle, of: rule, is: nil)
            keyspace.note(handle, of: rule, is: record)
        }
        keyspace.journal.report(.attached, handle, in: key.database, owners: [new])
        return .handle(handle)
    }

    /// Deletes an attached key, and marks it even if its first save is still to come. Returns
    /// whether it existed.
    @discardableResult
    package mutating func end(_ attachment: Attachment) -> Bool {
        if delete(attachment.key) { return true }
        if !ownerRecords(of: attachment.handle).isEmpty {
            let rule = requireBuiltInRule(in: attachment.key.database, with: .owners)
            leaveMark(attachment.handle, of: rule, .deleted)
        }
        return false
    }

    /// Deletes a key as a client's DEL does, which a running import must notice.
    package mutating func delete(_ key: DatabaseKey) -> Bool {
        guard var call = Call([ArraySlice("DEL".utf8), key.name]) else { return false }
        call.database = key.database
        return apply(call) == .integer(1)
    }

    /// Gives the owners of a key to its new name, where they wait for the end of the command.
    mutating func moveOwners(of old: DatabaseKey, to target: Entry) {
        guard attachmentCount > 0, let rule = sessionKeys.builtInRule(in: old.database) else {
            return
        }
        discardFlushed(namedLike: target)
        let handle = sessionKeys.rules[rule].handle(of: target.key.name)
        let known = owners(of: handle).map(\.subject)
        for record in ownerRecords(of: sessionKeys.rules[rule].handle(of: old.name)) {
            var owner = attachment(record)
            remove(attachment: record)
            (owner.key, owner.handle) = (target.key, handle)
            if !known.contains(owner.subject) {
                insert(owner, until: time.advanced(by: SessionKeyRule.rememberDefault))
            }
        }
    }

    mutating func insert(_ owner: Attachment, until deadline: MachineTime?) {
        index(attachment: records.insert(owner.payload, deadline: deadline))
    }

    mutating func index(attachment record: RecordID) {
        let owner = attachment(record)
        attachmentIndex.byHandle.insert(record, hash: UInt32(truncatingIfNeeded: owner.handle.high))
        attachmentIndex.bySubject.insert(record, hash: hash(owner.subject, in: owner.key.database))
        attachmentIndex.memoryBytes[Int(owner.key.database)] += memoryBytes(of: record)
    }

    package mutating func remove(attachment record: RecordID) {
        let owner = attachment(record)
        attachmentIndex.byHandle.remove(record, hash: UInt32(truncatingIfNeeded: owner.handle.high))
        attachmentIndex.bySubject.remove(record, hash: hash(owner.subject, in: owner.key.database))
        attachmentIndex.memoryBytes[Int(owner.key.database)] -= memoryBytes(of: record)
        records.remove(record)
    }
}
