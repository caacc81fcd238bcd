// SESSION SETALL and UNSETALL, which change fields in all sessions of a subject. `REQ` precedes the
// fields, as in SESSION SET.

import HoldfastWire
import StateMachine

extension CommandTable {
    static let subjectFields: [CommandRow] = [
        .init(
            "SESSION SETALL subject [REQ number] <field value>...",
            "Sets fields in all sessions of a subject, and returns the number of sessions.",
            .app,
            tariff: .subject,
            { reader in { frame throws(ErrorReply) in try reader.changeAll(frame, sets: true) } }
        ),
        .init(
            "SESSION UNSETALL subject [REQ number] field...",
            "Removes fields from all sessions of a subject, and returns the number of sessions.",
            .app,
            tariff: .subject,
            { reader in { frame throws(ErrorReply) in try reader.changeAll(frame, sets: false) } }
        ),
    ]
}

extension RequestReader {
    fileprivate func changeAll(_ frame: RequestFrame, sets: Bool) throws(ErrorReply) -> Operation {
        var change = ChangeSubject(subject: try subject(frame)[...])
        change.application = application.id
        var index = 3
        change.request = try fieldOptions(frame, &index, takesVersion: false).request
        guard index < frame.count else {
            throw .arity(sets ? "session|setall" : "session|unsetall")
        }
        if sets {
            change.fields = try storableFields(frame, from: index)
        } else {
            change.removedNames = try fieldNames(frame, from: index).map { $0[...] }
        }
        return .keyed(slot: frame.slot(2), action: .write(.changeSubject(change)) { $0.reply })
    }
}
