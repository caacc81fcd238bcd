import RaftCore
import Replica
import TestConditions
import Testing

@testable import Simulation

/// Plants a bug below the replica, which the checkers must find with some seed.
struct SabotageTests {
    private func find(
        _ sabotage: Sabotage,
        seeds: ClosedRange<UInt64> = 1...60,
        besides other: String? = nil,
        _ change: (inout Options) -> Void
    ) -> String? {
        for seed in seeds {
            var options = Options(seed: seed)
            options.nodes = 3
            options.sabotage = sabotage
            options.duration = 15 * Time.second
            options.operations = 100
            change(&options)
            if let failure = Simulator(options: options, trace: nil).run().failure,
                other.map(failure.contains) != true
            {
                return failure
            }
        }
        return nil
    }

    /// Expects a failure that contains one of these texts.
    private func expect(
        _ failure: String?,
        isOneOf texts: [String],
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let failure = failure ?? "nothing"
        let isExpected = texts.contains { failure.contains($0) }
        #expect(isExpected, "\(failure)", sourceLocation: sourceLocation)
    }

    private let staleRead = [
        "was committed before it was asked", "a quorum confirms a read", "no order explains",
        "was valid for client",
    ]
    private let lostEntry = [
        "two leaders", "two different entries", "the new leader lacks", "is committed",
        "a majority does not have", "replica states differ", "no order explains",
    ]

    private let often = Fault(
        interval: 300 * Time.millisecond...2 * Time.second,
        length: 50 * Time.millisecond...Time.second
    )

    @Test("An answer before the sync is found")
    func early() {
        let failure = find(.answersBeforeSync) { $0.faults.crash = often }
        #expect(failure?.contains("durable") == true || failure?.contains("majority") == true)
    }

    @Test("A lost vote is found")
    func vote() {
        let failure = find(.losesVote) {
            $0.faults.crash = often
        }
        #expect(failure?.contains("vote") == true, "\(failure ?? "nothing")")
    }

    @Test("A snapshot that is not synced when the log is cut is found")
    func snapshot() {
        let failure = find(.snapshotNotSynced) {
            $0.tuning.snapshotEntries = 8
            $0.limits.trailingEntries = 0
            $0.disk.snapshot = 20 * Time.millisecond...400 * Time.millisecond
            $0.faults.crash = often
        }
        #expect(failure?.contains("disk without faults") == true, "\(failure ?? "nothing")")
    }

    @Test(
        "Leases are found invalid if clocks drift beyond the limit, and valid within it",
        .slow
    )
    func lease() {
        func change(_ options: inout Options) {
            options.reads = .lease(driftPermille: 1)
            options.votesWithheldFor = options.electionTimeout
            options.faults.cut = Fault(
                interval: 500 * Time.millisecond...2 * Time.second,
                length: Time.second...2 * Time.second
            )
            // A node with a slow clock rarely campaigns first.
            options.preferred = NodeID(1)
            options.clocks.slowest = NodeID(1)
            options.clocks.changesSpeed = false
            options.faults.transfer = nil
            options.clients.keys = 2
            options.clients.count = 6
            options.clients.timeout = 100 * Time.millisecond...300 * Time.millisecond
            options.clients.thinkTime = 10 * Time.millisecond...80 * Time.millisecond
            options.clients.randomTargetPermille = 500
        }
        let beyond = find(.checksReadsBeyondDrift) {
            change(&$0)
            $0.exceedsDrift = true
            $0.clocks.driftPPMMax = 400_000
        }
        expect(beyond, isOneOf: staleRead + ["holds a lease"])
        let within = find(.checksReadsBeyondDrift, seeds: 1...10) {
            change(&$0)
            $0.exceedsDrift = false
            $0.clocks.driftPPMMax = 1_000
        }
        #expect(within == nil)
    }

    @Test("A read without a quorum or a lease is found")
    func read() {
        let failure = find(.readsWithoutQuorum) { $0.exceedsDrift = false }
        expect(failure, isOneOf: staleRead)
    }

    @Test("A validate without a quorum or a lease is found")
    func validate() {
        let asked: Set<Workload.Kind> = [.create, .validateWithoutTouch, .revoke]
        let failure = find(.readsWithoutQuorum) {
            $0.exceedsDrift = false
            $0.faults.cut = often
            $0.clients.weights = Workload.Kind.allCases.map { asked.contains($0) ? 1 : 0 }
        }
        #expect(failure?.contains("valid") == true, "\(failure ?? "nothing")")
    }

    @Test("A wiped disk under its old id is found")
    func wiped() {
        let failure = find(.admitsWipedDisk) {
            $0.faults.wipe = often
            $0.faults.crash = often
            $0.faults.cut = often
        }
        expect(failure, isOneOf: lostEntry)
    }

    @Test("A damaged disk that is treated as valid is found")
    func damage() {
        // A snapshot follows a raise of the level, and a node cannot start from a damaged one.
        let failure = find(.ignoresDamage, besides: "not converged") {
            $0.faults.damage = often
            $0.tuning.snapshotEntries = .max
            $0.tuning.snapshotBytes = .max
        }
        expect(failure, isOneOf: lostEntry + ["reports the loss of entry"])
    }

    @Test("A node that does not respond to unknown nodes is found when another one joins")
    func stranger() {
        let failure = find(.ignoresUnknownPeers) {
            $0.joinersKnowOthers = false
            $0.faults.membership = often
        }
        #expect(failure?.contains("not converged") == true, "\(failure ?? "nothing")")
    }
}
