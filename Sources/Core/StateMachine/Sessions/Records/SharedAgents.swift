// Stores equal user agents once in a group, from cluster level 4 on.
//
// A shared agent is a record: its kind, then the text. So snapshots, the digest, the scrub and the
// count of memory cover it like any other. A session has an `AgentReference` instead of the text.
// The record is removed with its last session.
//
// A session keeps its own text if that is short, or new to a group that already shares
// `Limits.sharedAgents`. That bounds the cost of agents that are all different. Each rotation or
// refresh tries again, also for a session of an earlier level.
//
// The index and the counts are derived from the records: the decoder of a snapshot rebuilds them.

import Bytes
import Keyspace

/// What a session stores instead of a shared agent's text.
struct AgentReference {
    var record: RecordID
    /// The length of the text, which counts toward `Limits.sessionBytes`.
    var length: Int

    /// The record's number has four bytes, the length two.
    static let byteCount = 6

    fileprivate var memoryBytes: Int {
        1 + length + KeyspaceLimits.recordOverheadBytes + Limits.sharedAgentOverheadBytes
    }

    /// Writes the reference as a length-prefixed string.
    func encode(into writer: inout some FieldWriter) {
        writer.writeCount(Self.byteCount)
        let word = UInt64(record) | UInt64(length) << 32
        for byte in 0..<Self.byteCount {
            writer.write(UInt8(truncatingIfNeeded: word &>> UInt64(8 * byte)))
        }
    }
}

struct SharedAgents: Sendable {
    /// Maps the hash of a text to its record.
    private var index = HashIndex()
    /// The number of sessions that refer to each record.
    private(set) var uses: [RecordID: Int] = [:]
    /// The same for each application, whose number is the lowest byte of the key.
    private var usesByApplication: [Int: Int] = [:]
    /// Each application pays once for each agent that it uses. By its number.
    private(set) var bytesByApplication = [Int](repeating: 0, count: ApplicationID.count)

    /// The memory of all agents, with their records.
    private(set) var wholeBytes = 0

    var count: Int { index.count }
    var memoryBytes: Int { count * Limits.sharedAgentOverheadBytes }

    func record(of text: ArraySlice<UInt8>, hash: UInt32, in records: RecordTable) -> RecordID? {
        for entry in index.candidates(for: hash) where entry.hash == hash {
            let stored = records.agent(entry.record)
            if stored.span.bytes.isEqual(to: text.span.bytes) { return entry.record }
        }
        return nil
    }

    /// Counts a use of the text, and stores it if it is new. Returns `nil` if it is not shared.
    mutating func retain(
        _ text: ArraySlice<UInt8>,
        for owner: ApplicationID,
        in keyspace: inout Keyspace
    ) -> AgentReference? {
        guard Limits.sharedAgentLengths ~= text.count else { return nil }
        let hash = keyspace.hash(text)
        guard
            let record = record(of: text, hash: hash, in: keyspace.records)
                ?? insert(text, hash: hash, into: &keyspace.records)
        else { return nil }
        let agent = AgentReference(record: record, length: text.count)
        retain(agent, for: owner)
        return agent
    }

    mutating func retain(_ agent: AgentReference, for owner: ApplicationID) {
        let known = uses.count
        uses[agent.record, default: 0] += 1
        if uses.count > known { wholeBytes += agent.memoryBytes }
        charge(owner, for: agent, sign: 1)
    }

    private mutating func charge(_ owner: ApplicationID, for agent: AgentReference, sign: Int) {
        let key = Int(agent.record) << 8 | owner.index
        let old = usesByApplication[key] ?? 0
        usesByApplication[key] = old + sign == 0 ? nil : old + sign
        guard old == 0 || old + sign == 0 else { return }
        bytesByApplication[owner.index] += sign * agent.memoryBytes
    }

    /// Ends a session's use of its agent, if that is shared.
    mutating func release(of session: SessionView, in keyspace: inout Keyspace) {
        guard let agent = session.sharedAgent else { return }
        charge(session.application, for: agent, sign: -1)
        let record = agent.record
        guard let count = uses[record] else { preconditionFailure("a shared agent has no uses") }
        uses[record] = count > 1 ? count - 1 : nil
        guard count == 1 else { return }
        wholeBytes -= agent.memoryBytes
        index.remove(record, hash: keyspace.hash(keyspace.records.agent(record)))
        keyspace.records.remove(record)
    }

    private mutating func insert(
        _ text: ArraySlice<UInt8>,
        hash: UInt32,
        into records: inout RecordTable
    ) -> RecordID? {
        // The last record number is for the session.
        guard count < Limits.sharedAgents, records.count + 1 < KeyspaceLimits.recordSlots else {
            return nil
        }
        let record = records.insert([RecordKind.agent.rawValue] + text, deadline: nil)
        index.insert(record, hash: hash)
        return record
    }
}

// MARK: Snapshots

extension SharedAgents {
    /// Whether untrusted bytes are a valid record of an agent.
    static func isWellFormed(_ payload: [UInt8], deadline: MachineTime?) -> Bool {
        Limits.sharedAgentLengths ~= payload.count - 1 && deadline == nil
    }

    /// Indexes a record of a snapshot.
    mutating func restore(_ new: RecordID, in keyspace: Keyspace) throws(DecodeError) {
        let text = keyspace.records.agent(new)
        let hash = keyspace.hash(text)
        guard record(of: text, hash: hash, in: keyspace.records) == nil else {
            throw .invalid("duplicate user agent")
        }
        index.insert(new, hash: hash)
    }

    /// Counts a session of a snapshot, after all records are restored.
    mutating func restoreUse(by session: SessionView, in records: RecordTable) throws(DecodeError) {
        guard let agent = session.sharedAgent else { return }
        guard records.has(agent) else { throw .invalid("a session's user agent is missing") }
        retain(agent, for: session.application)
    }

    var areAllUsed: Bool { uses.count == count }
}

extension RecordTable {
    func agent(_ record: RecordID) -> ArraySlice<UInt8> { payload(record)[1...] }

    /// Whether an untrusted reference leads to an agent of its length.
    func has(_ agent: AgentReference) -> Bool {
        guard agent.record < slots else { return false }
        let payload = payload(agent.record)
        return payload.first == RecordKind.agent.rawValue && payload.count - 1 == agent.length
    }
}

// MARK: Sessions

extension SessionView {
    /// The reference to the agent; `nil` if the record has the text itself.
    var sharedAgent: AgentReference? {
        guard payload[SessionLayout.owner] & 1 == 1 else { return nil }
        // More than two bytes follow the reference in every record.
        let word = payload.word(at: storedAgent.startIndex)
        return AgentReference(
            record: RecordID(truncatingIfNeeded: word),
            length: Int(word >> 32 & 0xffff)
        )
    }

    /// Returns the session with this agent: the reference if there is one, or else the text.
    func with(agent text: ArraySlice<UInt8>, _ shared: AgentReference?) -> SessionView {
        let length = shared == nil ? text.count + 1 : AgentReference.byteCount
        var writer = ByteWriter(capacity: payload.count - storedAgent.count + length)
        writer.write(payload[..<SessionLayout.owner])
        writer.write(application.flags(with: shared != nil))
        writer.write(payload[SessionLayout.loggedInAt..<ip.endIndex])
        if let shared { shared.encode(into: &writer) } else { writer.writeLengthPrefixed(text) }
        writer.write(payload[storedAgent.endIndex...])
        return SessionView(payload: writer.bytes)
    }
}

extension StateMachine {
    /// Returns the user agent of a session that was read from this state.
    package func agent(of session: SessionView) -> ArraySlice<UInt8> {
        session.sharedAgent.map { records.agent($0.record) } ?? session.storedAgent
    }

    /// Counts a new session's use of its agent. Returns `nil` if the session must store the text.
    mutating func retainAgent(_ text: ArraySlice<UInt8>, for owner: ApplicationID)
        -> AgentReference?
    {
        level.has(.sharedAgents) ? agents.retain(text, for: owner, in: &keyspace) : nil
    }

    /// Counts a reissued session's use of its agent, and returns the record to store. Call this
    /// before the old record releases its agent.
    mutating func retainingAgent(of session: SessionView) -> SessionView {
        if let shared = session.sharedAgent {
            agents.retain(shared, for: session.application)
            return session
        }
        let text = session.storedAgent
        return retainAgent(text, for: session.application).map { session.with(agent: text, $0) }
            ?? session
    }
}
