// Implements `holdfast tour`: shows the life cycle of a session through the Swift client, with
// timings, including a crash of the session's leader. Reports an error if a guarantee is broken.

import ArgumentParser
import Glibc
import HoldfastClient
import Logging
import Sealing

struct Tour: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Demonstrates a login, requests, a renewal, a crash of the leader and a logout.",
        discussion: "Exit code 0 if all guarantees held, else 1."
    )

    @OptionGroup var cluster: ClusterOptions

    @Option(
        help: "Path of scripts/cluster, to crash and restart a node. Without it no node is crashed."
    )
    var clusterScript: String?

    func run() async throws {
        let logger = Logger(label: "tour") { _ in SwiftLogNoOpLogHandler() }
        do {
            try await HoldfastClient.withClient(
                configuration: cluster.clientConfiguration(),
                logger: logger
            ) { client in
                try await TourSteps(client: client, script: clusterScript).run()
            }
        } catch let error as HoldfastError {
            throw CommandFailure(error.explanation)
        }
    }
}

private func broken(_ text: String) -> CommandFailure {
    CommandFailure("a guarantee was broken: \(text)")
}

private struct TourSteps {
    let client: HoldfastClient
    let script: String?

    func run() async throws {
        let session = try await step("alice logs in") {
            try await client.sessions.create(for: "alice")
        }
        printOutput("      her session is \(session.state.handle), her id stays secret")
        try await step("100 requests, each validated by the leader") {
            for _ in 0..<100 { try await requireValid(session.token) }
        }
        let renewal = try await step("she stays: the session is renewed") {
            try await client.sessions.renew(session.token, lifetime: .seconds(86_400))
        }
        guard case .renewed = renewal else {
            throw broken("a valid session could not be renewed: \(renewal)")
        }
        if let script { try await crash(script, session) }
        let isRevoked = try await step("alice logs out") {
            try await client.sessions.revoke(session.token, reason: "logout")
        }
        guard isRevoked else { throw broken("a live session could not be revoked") }
        let after = try await step("her old id is presented again") {
            try await client.sessions.validate(session.token)
        }
        guard case .revoked = after else {
            throw broken("a revoked session was reported as \(after)")
        }
        printOutput("      revoked, on every node, whatever fails next")
    }

    private func crash(_ script: String, _ session: Session) async throws {
        let leader = try shell([script, "leader", session.state.handle.rawValue])
        try await step("\(leader), which leads her session, is killed (kill -9)") {
            _ = try shell([script, "crash", leader])
        }
        try await step("her next request is answered by the new leader") {
            try await requireValid(session.token)
        }
        try await step("\(leader) is started again") {
            _ = try shell([script, "start", leader])
        }
    }

    private func requireValid(_ token: SessionToken) async throws {
        let validation = try await client.sessions.validate(token)
        guard case .valid = validation else {
            throw broken("a valid session was reported as \(validation)")
        }
    }

    @discardableResult
    private func step<Result>(
        _ title: String,
        _ body: () async throws -> Result
    ) async throws -> Result {
        let start = ContinuousClock.now
        let result = try await body()
        let tenths = Int((ContinuousClock.now - start) / .microseconds(100))
        let text = "\(tenths / 10).\(tenths % 10) ms"
        printOutput(String(repeating: " ", count: max(0, 12 - text.count)) + text + "  " + title)
        return result
    }

    /// Runs a command and returns the first line of its output.
    private func shell(_ arguments: [String]) throws -> String {
        let command = arguments.map(\.shellWord).joined(separator: " ")
        guard let pipe = popen(command, "r") else { throw broken("\(command) could not be run") }
        var line = [CChar](repeating: 0, count: 256)
        let hasLine = fgets(&line, Int32(line.count), pipe) != nil
        guard pclose(pipe) == 0 else { throw broken("\(command) failed") }
        let bytes = line.prefix { $0 != 0 && $0 != 0x0a }.map { UInt8(bitPattern: $0) }
        return hasLine ? String(decoding: bytes, as: UTF8.self) : ""
    }
}
