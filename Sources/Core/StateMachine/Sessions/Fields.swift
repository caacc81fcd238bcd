// SESSION SET, UNSET and TAKE on a session's fields. They require a live session and its secret,
// and never create one: a request after the session's end reports the end and changes nothing.
//
// The session remembers the answers to its latest requests (`RememberedRequest`), so a retry
// returns the first answer and is not applied again.

import Bytes
import Keyspace

package struct SessionField: Equatable, Sendable {
    package var name: ArraySlice<UInt8>
    package var value: ArraySlice<UInt8>

    package init(name: ArraySlice<UInt8>, value: ArraySlice<UInt8>) {
        self.name = name
        self.value = value
    }
}

/// Sets fields; all others keep their values.
package struct SetFields: Equatable, Sendable {
    package var id: HashedID
    /// Applies the change only if the session has this version; `nil` to apply it unconditionally.
    package var ifVersion: UInt64?
    package var request: RequestID?
    /// If a name occurs twice, the later value is used.
    package var fields: [SessionField]

    package init(id: HashedID, fields: [SessionField]) {
        self.id = id
        self.fields = fields
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(request)
        // Versions start at 1, so 0 can encode `nil`.
        writer.writeVarint(ifVersion ?? 0)
        writer.write(fields)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.readID()
        request = try reader.readRequest()
        let version = try reader.readVarint()
        ifVersion = version == 0 ? nil : version
        fields = try reader.readFields()
    }
}

package struct UnsetFields: Equatable, Sendable {
    package var id: HashedID
    package var request: RequestID?
    package var names: [ArraySlice<UInt8>]

    package init(id: HashedID, names: [ArraySlice<UInt8>]) {
        self.id = id
        self.names = names
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(request)
        writer.write(names: names)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.readID()
        request = try reader.readRequest()
        names = try reader.readNames()
    }
}

/// Reads a field and removes it. If several callers take a field, only one gets the value.
package struct TakeField: Equatable, Sendable {
    package var id: HashedID
    package var request: RequestID?
    package var name: ArraySlice<UInt8>

    package init(id: HashedID, name: ArraySlice<UInt8>) {
        self.id = id
        self.name = name
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(request)
        writer.writeLengthPrefixed(name)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.readID()
        request = try reader.readRequest()
        name = try reader.readLengthPrefixed(limit: Limits.fieldNameBytes)
    }
}

extension StateMachine {
    mutating func apply(_ set: SetFields) -> Outcome {
        withLiveSession(set.id) { $0.set($1, set) }
    }

    private mutating func set(_ record: RecordID, _ set: SetFields) -> Outcome {
        let view = SessionView(payload: records.payload(record))
        if let answer = view.answer(to: set.request) {
            guard case .version(let version) = answer else { return .refused(.requestReused) }
            return .version(version)
        }
        if let expected = set.ifVersion, expected != view.version { return .conflict(view.version) }
        let fields = view.fields.setting(set.fields)
        let version = view.version + 1
        var change = FieldChange(fields: fields, version: version)
        change.remember(.version(version), to: set.request, after: view.requests)
        return store(change, in: record, view) ?? .version(version)
    }

    mutating func apply(_ unset: UnsetFields) -> Outcome {
        withLiveSession(unset.id) { $0.unset($1, unset) }
    }

    private mutating func unset(_ record: RecordID, _ unset: UnsetFields) -> Outcome {
        let view = SessionView(payload: records.payload(record))
        if let answer = view.answer(to: unset.request) {
            guard case .removed(let count) = answer else { return .refused(.requestReused) }
            return .integer(count)
        }
        let before = view.fields
        let fields = before.removing(unset.names)
        let removed = before.count - fields.count
        var change = FieldChange(fields: fields, version: view.version + (removed > 0 ? 1 : 0))
        change.remember(.removed(removed), to: unset.request, after: view.requests)
        return store(change, in: record, view) ?? .integer(removed)
    }

    mutating func apply(_ take: TakeField) -> Outcome {
        withLiveSession(take.id) { $0.take($1, take) }
    }

    private mutating func take(_ record: RecordID, _ take: TakeField) -> Outcome {
        let view = SessionView(payload: records.payload(record))
        if let answer = view.answer(to: take.request) {
            guard case .taken(let value) = answer else { return .refused(.requestReused) }
            return .value(value)
        }
        var fields = view.fields
        let index = fields.firstIndex { $0.name == take.name }
        let value = index.map { fields.remove(at: $0).value.detached(from: view.payload) }
        var change = FieldChange(fields: fields, version: view.version + (value == nil ? 0 : 1))
        change.remember(.taken(value), to: take.request, after: view.requests)
        return store(change, in: record, view) ?? .value(value)
    }

    /// Stores the change. Returns `nil` on success, or a refusal if the session would be too large.
    private mutating func store(
        _ change: FieldChange,
        in record: RecordID,
        _ view: SessionView
    ) -> Outcome? {
        records.steps &+= change.fields.count * Steps.argument
        guard let changed = view.with(change) else { return .refused(.tooLarge) }
        store(changed, in: record)
        return nil
    }
}

extension [SessionField] {
    /// Beyond so many pairs of names, hashing each name is cheaper than comparing all.
    private static let comparisonsMax = 512

    /// Returns the fields with `new` set; those that did not exist come last.
    func setting(_ new: [SessionField]) -> [SessionField] {
        var fields = self
        var positions: [DatabaseKey: Int]?
        if new.count * (count + new.count) > Self.comparisonsMax {
            positions = Dictionary(minimumCapacity: count + new.count)
            for index in indices.reversed() { positions?[DatabaseKey(self[index].name)] = index }
        }
        for field in new {
            let name = DatabaseKey(field.name)
            let index =
                if let positions { positions[name] } else {
                    fields.firstIndex { $0.name == field.name }
                }
            if let index {
                fields[index].value = field.value
            } else {
                positions?[name] = fields.count
                fields.append(field)
            }
        }
        return fields
    }

    fileprivate func removing(_ names: [ArraySlice<UInt8>]) -> [SessionField] {
        guard names.count * count > Self.comparisonsMax else {
            return filter { !names.contains($0.name) }
        }
        let removed = Set(names.map { DatabaseKey($0) })
        return filter { !removed.contains(DatabaseKey($0.name)) }
    }
}

struct FieldChange {
    var fields: [SessionField]
    var version: UInt64
    /// Remembered requests, oldest first.
    var requests: [RememberedRequest] = []
    /// The number of trailing `requests` that belong to this change: 1 if it has a request id, else
    /// 0.
    private(set) var newRequestCount = 0

    init(fields: [SessionField], version: UInt64) {
        self.fields = fields
        self.version = version
    }

    /// Copies the session's current fields, version and requests.
    init(_ session: SessionView) {
        fields = session.fields
        version = session.version
        requests = session.requests
    }

    /// Appends this change's answer to the remembered requests, dropping the oldest if necessary.
    mutating func remember(
        _ answer: RememberedRequest.Answer,
        to request: RequestID?,
        after previous: [RememberedRequest]
    ) {
        requests = previous
        guard let request else { return }
        requests.append(RememberedRequest(id: request, answer: answer))
        requests = requests.suffix(Limits.requestsRemembered)
        newRequestCount = 1
    }

    var fieldBytes: Int { fields.reduce(0) { $0 + $1.name.count + $1.value.count } }

    var rememberedBytes: Int { requests.reduce(0) { $0 + $1.valueBytes } }
}

extension SessionView {
    /// Returns the changed session; `nil` if it would be too large.
    func with(_ change: FieldChange) -> SessionView? {
        var change = change
        // If the fields need the space, drop the answers to earlier requests, oldest first.
        let availableBytes = Limits.sessionBytes - stringBytes - change.fieldBytes
        while change.rememberedBytes > availableBytes,
            change.requests.count > change.newRequestCount
        {
            change.requests.removeFirst()
        }
        guard change.fields.count <= Limits.fields, change.rememberedBytes <= availableBytes else {
            return nil
        }
        return SessionView(payload: SessionLayout.payload(of: self, with: change))
    }

    /// Returns the answer to `request` if it was applied before and is remembered.
    func answer(to request: RequestID?) -> RememberedRequest.Answer? {
        guard let request else { return nil }
        let answer = requests.first { $0.id == request }?.answer
        guard case .taken(let value) = answer else { return answer }
        return .taken(value?.detached(from: payload))
    }
}
