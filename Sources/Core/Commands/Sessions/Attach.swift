// SESSION ATTACH and KEY, which concern the Redis key of a middleware's session. Each becomes an
// internal call on that key, and so goes to the key's group. Both reply with the key's handle.

import HoldfastWire
import Keyspace
import StateMachine

extension CommandTable {
    static let attach: [CommandRow] = [
        .init(
            "SESSION ATTACH key subject [IP address] [AGENT text] [DEVICE text]",
            "Makes a key a session of a subject, and returns its handle.",
            .app,
            scope: .database,
            RequestReader.attach
        ).with(.usesKeys),
        .init(
            "SESSION KEY key",
            "Returns the handle of a key if its deletion is a final logout, and otherwise null.",
            .app,
            scope: .database,
            RequestReader.keyHandle
        ).with(.usesKeys),
    ]
}

extension RequestReader {
    func attach(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        var client = ClientInfo(ip: [], agent: [])
        var device: ArraySlice<UInt8> = []
        var option = OptionCursor(frame, from: 4)
        while option.next() {
            switch option.keyword {
            case "DEVICE": device = try label(frame, option.value())
            case "IP", "AGENT": try read(&option, into: &client)
            default: throw .syntax
            }
        }
        let owner = [try subject(frame, 3)[...], client.ip, client.agent, device]
        return try call("KEY.ATTACH", onKeyOf: frame, owner)
    }

    func keyHandle(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        try call("KEY.HANDLE", onKeyOf: frame, [])
    }

    private func call(_ name: String, onKeyOf frame: RequestFrame, _ more: [ArraySlice<UInt8>])
        throws(ErrorReply) -> Operation
    {
        guard frame.byteCount(2) <= RequestBounds.keyBytesMax else { throw .longKey }
        guard let call = Call([ArraySlice(name.utf8), frame.bytes(2)[...]] + more) else {
            throw .syntax
        }
        return .keyed(slot: frame.slot(2), action: Action(call))
    }
}
