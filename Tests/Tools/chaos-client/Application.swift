// Translates RESP commands into HoldfastClient calls, and their results back into replies, so that
// scripts/chaos runs the same workloads with Redis clients and with the Swift client.

import HoldfastClient

/// A command as scripts/chaos.d/workloads.py writes it.
struct Command {
    var arguments: [String]

    struct Unreadable: Error { var words: [String] }

    /// The command name, such as `GET` or `SESSION VALIDATE`.
    var name: String { arguments[0] == "SESSION" ? "SESSION \(arguments[1])" : arguments[0] }

    func has(_ option: String) -> Bool { arguments.contains(option) }

    /// Returns the argument that follows `option`.
    func value(of option: String) -> String? {
        arguments.firstIndex(of: option).map { arguments[$0 + 1] }
    }

    func number(of option: String) -> Int64? { value(of: option).flatMap { Int64($0) } }

    func seconds(_ option: String) -> Duration? { number(of: option).map { .seconds($0) } }

    func number(_ index: Int) throws -> Int64 {
        guard let number = Int64(arguments[index]) else { throw Unreadable(words: arguments) }
        return number
    }

    func token(_ text: String) throws -> SessionToken {
        guard let token = SessionToken(rawValue: text) else { throw Unreadable(words: arguments) }
        return token
    }
}

/// A RESP reply, encoded as JSON.
indirect enum Reply: Encodable {
    case text(String)
    case number(Int64)
    case list([Reply])

    func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .text(let text): try container.encode(text)
        case .number(let number): try container.encode(number)
        case .list(let list): try container.encode(list)
        }
    }

    /// Returns the reply for a session that is not valid.
    static func status(_ status: String) -> Reply { .list([.text("status"), .text(status)]) }
}

/// Executes commands through one shared client, as an application would.
actor Application {
    private let client: HoldfastClient
    /// The locks that were granted, by fencing number and token.
    private var locks: [String: SessionLock] = [:]

    init(client: HoldfastClient) { self.client = client }

    /// Executes a command and returns its reply; `nil` for a null reply.
    func reply(to command: Command) async throws -> Reply? {
        let arguments = command.arguments
        switch command.name {
        case "GET":
            return try await client.get(arguments[1]).map {
                .text(String(decoding: $0, as: UTF8.self))
            }
        case "SET":
            let value = Array(arguments[2].utf8)
            if command.has("NX") {
                return try await client.setIfAbsent(arguments[1], value) ? .text("OK") : nil
            }
            try await client.set(arguments[1], value)
            return .text("OK")
        case "SESSION CREATE": return try await create(command)
        case "SESSION REVOKEALL":
            let exempt = try command.value(of: "EXCEPT").map { try command.token($0).handle }
            return .number(
                Int64(try await client.sessions.revokeAll(of: arguments[2], except: exempt))
            )
        case "SESSION LIST":
            let sessions = try await client.sessions.sessions(of: arguments[2])
            return .list(sessions.map { .list([.text("handle"), .text($0.handle.rawValue)]) })
        case "SESSION VALIDATE": return try await validate(command, command.token(arguments[2]))
        case "SESSION RENEW", "SESSION ROTATE", "SESSION REVOKE":
            return try await executeLifecycleCommand(command, command.token(arguments[2]))
        case "SESSION SET", "SESSION TAKE":
            return try await executeFieldCommand(command, command.token(arguments[2]))
        default: return try await executeLockCommand(command, command.token(arguments[2]))
        }
    }

    private func create(_ command: Command) async throws -> Reply {
        var options = SessionOptions(
            idle: command.seconds("IDLE"),
            lifetime: command.seconds("TTL")
        )
        if let limit = command.number(of: "MAX").map({ Int($0) }) {
            options.cap = command.has("EVICT") ? .evict(above: limit) : .reject(above: limit)
        }
        let session: Session
        if let id = command.value(of: "ID") {
            let token = try command.token(id)
            session = try await client.sessions.create(token, for: command.arguments[2], options)
        } else {
            session = try await client.sessions.create(for: command.arguments[2], options)
        }
        return .list([
            .text("id"), .text(session.token.rawValue),
            .text("created-at"), .number(session.state.createdAt.millisecondsSince1970),
        ])
    }

    private func validate(_ command: Command, _ token: SessionToken) async throws -> Reply {
        let validation = try await client.sessions.validate(
            token,
            touch: !command.has("NOTOUCH"),
            fields: command.value(of: "GET").map { .named([$0]) } ?? .none
        )
        switch validation {
        case .valid(let session):
            let fields = session.exactFields.flatMap { name, value in
                [Reply.text(name), .text(String(decoding: value, as: UTF8.self))]
            }
            return .list([
                .text("status"), .text("valid"), .text("version"), .number(session.state.version),
                .text("fields"), .list(fields),
            ])
        case .expired: return .status("expired")
        case .revoked: return .status("revoked")
        case .mismatch: return .status("mismatch")
        case .unknown: return .status("unknown")
        }
    }

    private func executeLifecycleCommand(_ command: Command, _ token: SessionToken) async throws
        -> Reply
    {
        let sessions = client.sessions
        if command.name == "SESSION REVOKE" {
            return .number(try await sessions.revoke(token) ? 1 : 0)
        }
        if command.name == "SESSION RENEW" {
            switch try await sessions.renew(token, lifetime: command.seconds("TTL")) {
            case .renewed: return .list([])
            case .expired: return .status("expired")
            case .revoked: return .status("revoked")
            case .unknown: return .status("unknown")
            }
        }
        let new = try command.token(command.value(of: "ID") ?? "")
        switch try await sessions.rotate(token, to: new, grace: command.seconds("GRACE")) {
        case .rotated(let session): return .list([.text("id"), .text(session.token.rawValue)])
        case .expired: return .status("expired")
        case .revoked: return .status("revoked")
        case .unknown: return .status("unknown")
        }
    }

    /// Executes `SESSION SET` or `SESSION TAKE`. The last arguments are the field's name and, for
    /// `SET`, its value.
    private func executeFieldCommand(_ command: Command, _ token: SessionToken) async throws
        -> Reply?
    {
        let arguments = command.arguments
        if command.name == "SESSION TAKE" {
            let value = try await client.sessions.take(arguments[arguments.count - 1], from: token)
            return value.map { .text(String(decoding: $0, as: UTF8.self)) }
        }
        return try await client.sessions.set(
            [arguments[arguments.count - 2]: Array(arguments[arguments.count - 1].utf8)],
            in: token,
            ifVersion: command.number(of: "IFVERSION")
        ).map { .number($0) }
    }

    private func executeLockCommand(_ command: Command, _ token: SessionToken) async throws
        -> Reply?
    {
        if command.name == "SESSION UNLOCK" {
            let lock = locks.removeValue(forKey: "\(try command.number(3)) \(token)")
            guard let lock else { throw Command.Unreadable(words: command.arguments) }
            return .number(try await client.sessions.unlock(lock) ? 1 : 0)
        }
        let lease = Duration.milliseconds(try command.number(3))
        switch try await client.sessions.lock(token, lease: lease) {
        case .locked(let lock):
            locks["\(lock.fence) \(token)"] = lock
            return .number(lock.fence)
        case .held: return .number(0)
        case .notValid: return nil
        }
    }
}
