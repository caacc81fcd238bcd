// Keeps `audit follow` and `session events` connected for months. Keys, certificates, passwords and
// nodes all change meanwhile, so after each failed request the follower reads its settings again.
//
// A follower must never be silent while it records nothing: it reports an outage once a minute, and
// exits if the cluster answers but the login or the certificate stays refused.

import HoldfastClient
import LogStore

/// Decides what a follower does about the failures since its last successful request.
struct Outage {
    enum Reaction: Equatable {
        case retry
        case reportAndRetry
        case exit
    }

    /// How long a refusal may last: enough to store a new password in its file after the cluster
    /// has got it.
    static let refusalMax: Duration = .seconds(15)
    static let reportInterval: Duration = .seconds(60)

    private var hasEverSucceeded = false
    private var firstRefusal: ContinuousClock.Instant?
    private var lastReport: ContinuousClock.Instant?

    var isRefused: Bool { firstRefusal != nil }

    mutating func reaction(to error: HoldfastError, at now: ContinuousClock.Instant) -> Reaction {
        // Waiting alone cannot help after a refused login or certificate.
        if error.code != .deadlineExceeded || error.isLockedOut {
            let since = firstRefusal ?? now
            firstRefusal = since
            // Settings that never worked are a mistake, not a change in progress.
            guard hasEverSucceeded, now - since < Self.refusalMax else { return .exit }
        }
        if let lastReport, now - lastReport < Self.reportInterval { return .retry }
        lastReport = now
        return .reportAndRetry
    }

    /// Records a successful request. Returns whether it ends an outage.
    mutating func end() -> Bool {
        defer { (hasEverSucceeded, firstRefusal, lastReport) = (true, nil, nil) }
        return lastReport != nil
    }
}

extension ClientOptions {
    /// Calls `step` until it returns `false` or `isCancelled` returns `true`. `step` must be safe
    /// to repeat after a `HoldfastError`. With `isOnce`, the first error ends the command.
    func follow(
        isOnce: Bool,
        isCancelled: () -> Bool = { false },
        _ step: (HoldfastClient) async throws -> Bool
    ) async throws {
        var outage = Outage()
        var needsApplication = true
        var configured = cluster.clientConfiguration()
        // All seeds may have been replaced since the start, so a new client also gets these.
        var discovered: [NodeAddress] = []
        while !isCancelled() {
            var settings = configured
            settings.seeds += discovered.filter { !configured.seeds.contains($0) }
            var isDone = false
            try await run(isStreaming: true, spansApplications: true, settings: settings) {
                client in
                do {
                    if needsApplication { try await requireApplication(client) }
                    needsApplication = false
                    while !isCancelled(), try await step(client) {
                        if outage.end() { reportError("the cluster answers again") }
                    }
                    isDone = true
                } catch let error as HoldfastError {
                    let reaction = isOnce ? .exit : outage.reaction(to: error, at: .now)
                    guard reaction != .exit else { throw error }
                    if reaction == .reportAndRetry {
                        reportError("no events are read: \(error.explanation). Trying again")
                    }
                    if !client.leaders.isEmpty { discovered = client.leaders }
                }
            }
            if isDone { return }
            // A refusal may come at once, and each costs the node a password check.
            try await Task.sleep(for: .seconds(outage.isRefused ? 3 : 1))
            guard cluster.canBeReadAgain else { continue }
            let previousSeeds = configured.seeds
            configured = cluster.clientConfiguration()
            // Other seeds may be another cluster, as after a restore.
            if configured.seeds != previousSeeds { discovered = [] }
        }
    }
}

extension ClusterOptions {
    /// `false` if a setting came from a pipe, as with `--password-file <(COMMAND)`.
    var canBeReadAgain: Bool {
        ![file.path, connection.passwordFile].contains {
            $0.flatMap { FileStatus($0) }?.isPipe == true
        }
    }
}
