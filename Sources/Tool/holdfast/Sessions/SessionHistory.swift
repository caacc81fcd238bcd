// Implements `holdfast session history` and `forget`, which show and erase a subject's past.

import ArgumentParser
import HoldfastClient

struct SessionHistory: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history",
        abstract: "Prints the events of a subject that the cluster still keeps, newest first."
    )

    @OptionGroup var subject: OneSubject

    @Option(help: "Maximum number of events, 1 to 1000.")
    var count = 100

    func run() async throws {
        try await subject.options.run { client in
            let events = try await client.sessions.history(of: subject.name, count: count)
            subject.options.show(events.map(\.report))
            guard events.count == count, count >= 100 else { return }
            reportError("there may be older events: raise --count, or use the dashboard")
        }
    }
}

struct SessionForget: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "forget",
        abstract: "Permanently ends a subject's sessions, and erases its devices and history.",
        discussion: """
            One administrative event, 'forgotten', still names the subject. Backups and audit \
            trails are not changed. It is safe to repeat.
            """
    )

    @OptionGroup var subject: OneSubject

    @Option(help: "The person or program that erases it.")
    var by: String?

    func run() async throws {
        try await subject.count("ended") { try await $0.forget(subject.name, by: by) }
        guard subject.options.application == nil, !subject.options.json else { return }
        reportError("note: this erases in one application; operators choose another with --app")
    }
}
