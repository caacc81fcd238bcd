// `SESSION GET`, `SET`, `UNSET` and `TAKE`, which read and write the fields of a session.
//
// Options precede the fields, and each is recognized at most once. To use an option's name, such as
// `REQ`, as the first field, send that option first.
//
// `IFVERSION` makes `SET` conditional on the session's version; 0 means any. To the other commands
// it is a field name. `REQ` is a request number that the session remembers, so that a retry is not
// applied twice.

import HoldfastWire
import StateMachine

extension CommandTable {
    static let fields: [CommandRow] = [
        .init(
            "SESSION GET id [field...]",
            "Returns the named fields of a session, or all.",
            .app,
            RequestReader.getFields,
            absent: .null
        ),
        .init(
            "SESSION SET id [IFVERSION version] [REQ number] <field value>...",
            "Sets fields, and returns the session's new version.",
            .app,
            RequestReader.setFields,
            absent: .null
        ),
        .init(
            "SESSION UNSET id [REQ number] field...",
            "Removes fields, and returns how many existed.",
            .app,
            RequestReader.unsetFields,
            absent: .null
        ),
        .init(
            "SESSION TAKE id [REQ number] field",
            "Returns a field and removes it.",
            .app,
            RequestReader.takeField,
            absent: .null
        ),
    ]
}

extension RequestReader {
    func getFields(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = try presentedID(frame)
        let names = try fieldNames(frame, from: 3)
        let validate = ValidateSession(
            handle: id.handle,
            digest: secrets.digest(ofSecret: id.secret),
            purpose: .read
        )
        let fields: FieldSelection = names.isEmpty ? .all : .named(names)
        let action = Action.validate(validate) { validation, _, _ in
            guard case .valid(let session) = validation.status else { return .null }
            return fields.reply(from: session) ?? .null
        }
        return .keyed(slot: id.handle.slot, action: action)
    }

    func setFields(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = try presentedID(frame)
        var index = 3
        let options = try fieldOptions(frame, &index, takesVersion: true)
        let fields = try storableFields(frame, from: index)
        guard !fields.isEmpty else { throw .arity("session|set") }
        var set = SetFields(id: hashed(id), fields: fields)
        set.ifVersion = options.version
        set.request = options.request
        return .keyed(slot: id.handle.slot, action: .write(.setFields(set)) { $0.reply })
    }

    func unsetFields(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = try presentedID(frame)
        var index = 3
        let options = try fieldOptions(frame, &index, takesVersion: false)
        let names = try fieldNames(frame, from: index)
        guard !names.isEmpty else { throw .arity("session|unset") }
        var unset = UnsetFields(id: hashed(id), names: names.map { $0[...] })
        unset.request = options.request
        return .keyed(slot: id.handle.slot, action: .write(.unsetFields(unset)) { $0.reply })
    }

    func takeField(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let id = try presentedID(frame)
        var index = 3
        let options = try fieldOptions(frame, &index, takesVersion: false)
        let names = try fieldNames(frame, from: index)
        guard names.count == 1 else { throw .arity("session|take") }
        var take = TakeField(id: hashed(id), name: names[0][...])
        take.request = options.request
        return .keyed(slot: id.handle.slot, action: .write(.takeField(take)) { $0.reply })
    }

    /// Reads the leading options, and advances `index` to the first field.
    func fieldOptions(
        _ frame: RequestFrame,
        _ index: inout Int,
        takesVersion: Bool
    ) throws(ErrorReply) -> (version: UInt64?, request: RequestID?) {
        var options: (version: UInt64?, request: RequestID?) = (nil, nil)
        var isVersionAllowed = takesVersion
        while index + 1 < frame.count {
            if isVersionAllowed, frame.equals(index, "IFVERSION") {
                let version = try integer(frame, index + 1)
                guard version >= 0 else { throw ErrorReply("ERR IFVERSION must be 0 or more") }
                options.version = version == 0 ? nil : UInt64(version)
                isVersionAllowed = false
            } else if options.request == nil, frame.equals(index, "REQ") {
                options.request = try requestID(frame, index + 1)
            } else {
                break
            }
            index += 2
        }
        return options
    }

    /// Reads pairs of a field name and a value, from `start` to the end of the request.
    func fields(
        _ frame: RequestFrame,
        from start: Int
    ) throws(ErrorReply) -> [SessionField] {
        let argumentCount = frame.count - start
        guard argumentCount.isMultiple(of: 2) else { throw .syntax }
        guard argumentCount / 2 <= RequestBounds.fieldsMax else {
            throw ErrorReply("ERR a session has at most \(RequestBounds.fieldsMax) fields")
        }
        var fields: [SessionField] = []
        for index in stride(from: start, to: frame.count, by: 2) {
            let name = try fieldName(frame, index)
            guard !fields.contains(where: { $0.name == name[...] }) else {
                throw ErrorReply("ERR a field is set twice; name each once")
            }
            fields.append(SessionField(name: name[...], value: frame.bytes(index + 1)[...]))
        }
        return fields
    }

    /// Like `fields`, but also refuses more than a session can hold.
    func storableFields(_ frame: RequestFrame, from start: Int) throws(ErrorReply) -> [SessionField]
    {
        let fields = try fields(frame, from: start)
        let bytes = fields.reduce(0) { $0 + $1.name.count + $1.value.count }
        guard bytes <= RequestBounds.sessionBytesMax else { throw .largeSession }
        return fields
    }

    func fieldNames(
        _ frame: RequestFrame,
        from start: Int
    ) throws(ErrorReply) -> [[UInt8]] {
        guard frame.count - start <= RequestBounds.fieldsMax else {
            throw ErrorReply("ERR name at most \(RequestBounds.fieldsMax) fields at a time")
        }
        return try (start..<frame.count).map { index throws(ErrorReply) in
            try fieldName(frame, index)
        }
    }

    private func fieldName(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> [UInt8] {
        guard frame.byteCount(index) > RequestBounds.fieldNameBytesMax else {
            return frame.bytes(index)
        }
        throw ErrorReply("ERR a field name has at most \(RequestBounds.fieldNameBytesMax) bytes")
    }
}

/// The fields of a session to return.
enum FieldSelection: Sendable {
    case none
    case all
    case named([[UInt8]])

    /// Returns the selected fields as a map; `nil` if the request asked for none.
    func reply(from session: SessionView) -> RESPValue? {
        if case .none = self { return nil }
        var fields = session.fields
        if case .named(let names) = self { fields.removeAll { !names.contains(Array($0.name)) } }
        return .fields(fields)
    }
}
