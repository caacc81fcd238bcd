// Converts the session calls and replies of a history (see `Line`) into those of `SessionModel` and
// `RefreshModel`. A history identifies each session by an integer.

import Checkers

extension Line {
    static func sessionCall(_ message: Message) throws -> SessionCall {
        switch message.name {
        case "create": .create(try create(message))
        case "use": .validate(try message.id(0), isUse: true)
        case "look": .validate(try message.id(0), isUse: false)
        case "renew": .renew(try message.id(0), idle: nil, life: try message.optionalNumber(1))
        case "revoke": .revoke(try message.id(0))
        case "revoke-all": .revokeAll(except: try message.optionalNumber(0).map(Int.init))
        case "rotate":
            .rotate(try message.id(0), to: try message.id(1), grace: try message.number(2))
        case "set":
            .set(
                try message.id(0),
                request: try message.number(1),
                ifVersion: try message.optionalNumber(2)
            )
        case "take": .take(try message.id(0), request: try message.number(1))
        case "list": .list
        default: throw Unreadable(message: message)
        }
    }

    /// `create SESSION IDLE LIFE CAP MAX`, where CAP is 0 for none, 1 for `reject` and 2 for
    /// `evict`.
    private static func create(_ message: Message) throws -> SessionCreate {
        let max = try message.id(4)
        let cap: SessionCreate.Cap =
            switch try message.number(3) {
            case 0: .none
            case 1: .rejectAbove(max)
            default: .evictAbove(max)
            }
        return SessionCreate(
            session: try message.id(0),
            idle: try message.number(1),
            life: try message.number(2),
            cap: cap
        )
    }

    static func refreshCall(_ message: Message) throws -> RefreshCall {
        switch message.name {
        case "login": .login
        case "refresh": .refresh(try message.id(0))
        case "use": .use(try message.id(0))
        case "log-out": .logOut(try message.id(0))
        default: throw Unreadable(message: message)
        }
    }

    static func refreshReply(_ message: Message) throws -> RefreshReply {
        switch message.name {
        case "pair": .pair(try message.id(0))
        case "count": .count(try message.id(0))
        case "too-late": .tooLate
        case "reused": .reused
        case "valid": .valid
        case "expired": .expired
        case "revoked": .revoked
        case "unknown": .unknown
        default: throw Unreadable(message: message)
        }
    }

    static func sessionReply(_ message: Message) throws -> SessionReply {
        switch message.name {
        case "created": .created(birth: try message.number(0), evicted: 0)
        case "limit": .limitReached
        case "valid": .valid
        case "renewed": .renewed
        case "expired": .expired
        case "revoked": .revoked
        case "unknown": .unknown
        case "count": .count(try message.id(0))
        case "rotated": .rotated(try message.id(0))
        case "version": .version(try message.number(0))
        case "conflict": .conflict(try message.number(0))
        case "field": .field(try message.optionalNumber(0))
        case "list": .list(try message.arguments.indices.map(message.id))
        default: throw Unreadable(message: message)
        }
    }
}
