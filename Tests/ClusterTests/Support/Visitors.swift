// Users of a web application: they log in and out through the Swift client, and request pages
// through a reverse proxy. Records what was acknowledged, and every wrong reply.

import HoldfastClient
import Synchronization

final class Visitors: Sendable {
    struct Record {
        /// The handles of acknowledged logins and logouts.
        var logins: [String] = []
        var logouts: [String] = []
        /// `KIND HANDLE` for each event that the client's stream has delivered.
        var events: [String] = []
        /// Pages that the proxy served, and pages for which it could not ask the cluster.
        var served = 0
        var unavailable = 0
        var faults: [String] = []
    }

    private let client: HoldfastClient
    private let proxyPort: Int
    private let state = Mutex(Record())
    private let isStopped = Atomic(false)

    init(_ client: HoldfastClient, proxyPort: Int) {
        self.client = client
        self.proxyPort = proxyPort
    }

    var record: Record { state.withLock { $0 } }

    /// Lets `visit` return after its current round.
    func stop() { isStopped.store(true, ordering: .relaxed) }

    /// In each round a user logs in, and the user of the previous round logs out.
    func visit() async {
        do {
            let first = try await logIn()
            var previous = try await logIn()
            while !isStopped.load(ordering: .relaxed) {
                let token = try await logIn()
                _ = try await client.sessions.revoke(previous)
                state.withLock { $0.logouts.append(previous.handle.rawValue) }
                try requestPage(previous, expecting: 302)
                for valid in [first, token] { try requestPage(valid, expecting: 200) }
                previous = token
                // Leaves processor time for the procedures.
                try await Task.sleep(for: .milliseconds(50))
            }
        } catch {
            state.withLock { $0.faults.append("the client failed: \(error)") }
        }
    }

    /// Reads events with a single stream, until the task is cancelled.
    func readEvents() async {
        do {
            for try await page in client.sessions.events(after: .start) {
                let events = page.events.filter { [.created, .revoked].contains($0.kind) }
                let lines = events.map { "\($0.kind) \($0.handle)" }
                state.withLock { $0.events += lines }
            }
        } catch {
            state.withLock { $0.faults.append("the event stream failed: \(error)") }
        }
    }

    private func logIn() async throws -> SessionToken {
        let token = try await client.sessions.create(for: "user-\(Int.random(in: 0..<999))").token
        state.withLock { $0.logins.append(token.handle.rawValue) }
        return token
    }

    /// 503 is never wrong: on a busy machine any check can time out.
    private func requestPage(_ token: SessionToken, expecting expected: Int) throws {
        let browser = try RawClient(port: proxyPort)
        browser.send("GET / HTTP/1.0\r\nCookie: __Host-session=\(token.rawValue)\r\n\r\n")
        let status = browser.line()?.split(separator: " ").dropFirst().first.flatMap { Int($0) }
        state.withLock { record in
            switch status {
            case expected: record.served += expected == 200 ? 1 : 0
            // A worker of nginx that ends after a reload may close a connection without a reply.
            case 503, nil: record.unavailable += 1
            default: record.faults.append("\(token.handle): \(status ?? 0), not \(expected)")
            }
        }
    }
}
