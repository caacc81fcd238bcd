// Implements the subcommands of `holdfast session` that read and change fields.

import ArgumentParser
import HoldfastClient

/// `NAME=VALUE` on the command line.
struct NameAndValue: ExpressibleByArgument {
    let name: String
    let value: String

    init?(argument: String) {
        let bytes = argument.utf8
        guard let separator = bytes.firstIndex(of: UInt8(ascii: "=")), separator > bytes.startIndex
        else { return nil }
        name = String(decoding: bytes[..<separator], as: UTF8.self)
        value = String(decoding: bytes[separator...].dropFirst(), as: UTF8.self)
    }
}

struct SessionGet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Prints the fields of a session."
    )

    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The session's id, or -.")
    var id: TokenArgument

    @Argument(help: "The fields to print; default: all.")
    var names: [String] = []

    func run() async throws {
        let token = try id.token()
        try await options.run { client in
            let selection = names.isEmpty ? nil : names
            let fields = try await client.sessions.exactFields(of: token, named: selection)
            guard let fields else { throw reportInvalid("not valid", options) }
            options.show(Report(fields: fields))
        }
    }
}

struct SessionSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Sets fields of a session and keeps the others."
    )

    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The session's id, or -.")
    var id: TokenArgument

    @Argument(help: "NAME=VALUE ...")
    var fields: [NameAndValue]

    @Option(help: "Set them only if the session has this version.")
    var ifVersion: Int64?

    func run() async throws {
        let token = try id.token()
        var values = SessionFields()
        for field in fields { values[field.name] = Array(field.value.utf8) }
        try await options.run { client in
            let version = try await client.sessions.set(values, in: token, ifVersion: ifVersion)
            guard let version else { throw reportInvalid("not valid", options) }
            options.show(Report([("version", .number(version))]))
        }
    }
}

struct SessionUnset: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unset",
        abstract: "Removes fields of a session."
    )

    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The session's id, or -.")
    var id: TokenArgument

    @Argument(help: "The fields to remove.")
    var names: [String]

    func run() async throws {
        let token = try id.token()
        try await options.run { client in
            guard let count = try await client.sessions.unset(names, in: token) else {
                throw reportInvalid("not valid", options)
            }
            options.show(Report([("removed", .number(Int64(count)))]))
        }
    }
}

struct SessionTake: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "take",
        abstract: "Prints a field of a session and removes it. Exit code 1 if there is none."
    )

    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The session's id, or -.")
    var id: TokenArgument

    @Argument(help: "The field's name.")
    var name: String

    func run() async throws {
        let token = try id.token()
        try await options.run { client in
            guard let value = try await client.sessions.take(name, from: token) else {
                throw reportInvalid("no such field, or not valid", options)
            }
            options.show(Report(fields: SessionFields([name: value])))
        }
    }
}

struct SessionSetAll: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set-all",
        abstract: "Sets fields in all sessions of a subject."
    )

    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The subject.")
    var subject: String

    @Argument(help: "NAME=VALUE ...")
    var fields: [NameAndValue]

    func run() async throws {
        var values = SessionFields()
        for field in fields { values[field.name] = Array(field.value.utf8) }
        try await options.run { client in
            let count = try await client.sessions.setAll(values, of: subject)
            options.show(Report([("sessions", .number(Int64(count)))]))
        }
    }
}

struct SessionUnsetAll: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unset-all",
        abstract: "Removes fields from all sessions of a subject."
    )

    @OptionGroup var options: SessionOptionsGroup

    @Argument(help: "The subject.")
    var subject: String

    @Argument(help: "The fields to remove.")
    var names: [String]

    func run() async throws {
        try await options.run { client in
            let count = try await client.sessions.unsetAll(names, of: subject)
            options.show(Report([("sessions", .number(Int64(count)))]))
        }
    }
}
