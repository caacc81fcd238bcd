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

extension SessionFields {
    fileprivate init(arguments: [NameAndValue]) {
        self.init()
        for field in arguments { self[field.name] = Array(field.value.utf8) }
    }
}

struct SessionGet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Prints the fields of a session."
    )

    @OptionGroup var session: OneSession

    @Argument(help: "The fields to print; default: all.")
    var names: [String] = []

    func run() async throws {
        try await session.report { sessions, token in
            let fields = try await sessions.exactFields(
                of: token,
                named: names.isEmpty ? nil : names
            )
            guard let fields else { throw InvalidSession("not valid") }
            return Report(fields: fields)
        }
    }
}

struct SessionSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Sets fields of a session and keeps the others."
    )

    @OptionGroup var session: OneSession

    @Argument(help: "NAME=VALUE ...")
    var fields: [NameAndValue]

    @Option(help: "Set them only if the session has this version.")
    var ifVersion: Int64?

    func run() async throws {
        try await session.report { sessions, token in
            let values = SessionFields(arguments: fields)
            let version = try await sessions.set(values, in: token, ifVersion: ifVersion)
            guard let version else { throw InvalidSession("not valid") }
            return ["version": .number(version)]
        }
    }
}

struct SessionUnset: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unset",
        abstract: "Removes fields of a session."
    )

    @OptionGroup var session: OneSession

    @Argument(help: "The fields to remove.")
    var names: [String]

    func run() async throws {
        try await session.report { sessions, token in
            let count = try await sessions.unset(names, in: token)
            guard let count else { throw InvalidSession("not valid") }
            return ["removed": .number(Int64(count))]
        }
    }
}

struct SessionTake: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "take",
        abstract: "Prints a field of a session and removes it. Exit code 1 if there is none."
    )

    @OptionGroup var session: OneSession

    @Argument(help: "The field's name.")
    var name: String

    func run() async throws {
        try await session.report { sessions, token in
            let value = try await sessions.take(name, from: token)
            guard let value else { throw InvalidSession("no such field, or not valid") }
            return [name: .bytes(value)]
        }
    }
}

struct SessionSetAll: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set-all",
        abstract: "Sets fields in all sessions of a subject."
    )

    @OptionGroup var subject: OneSubject

    @Argument(help: "NAME=VALUE ...")
    var fields: [NameAndValue]

    func run() async throws {
        let values = SessionFields(arguments: fields)
        try await subject.count("sessions") { try await $0.setAll(values, of: subject.name) }
    }
}

struct SessionUnsetAll: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unset-all",
        abstract: "Removes fields from all sessions of a subject."
    )

    @OptionGroup var subject: OneSubject

    @Argument(help: "The fields to remove.")
    var names: [String]

    func run() async throws {
        try await subject.count("sessions") { try await $0.unsetAll(names, of: subject.name) }
    }
}
