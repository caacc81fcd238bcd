// Prints the output of `simulate`: progress, failed seeds as they occur, and the total event
// counts.

import Glibc
import Simulation

struct Report {
    private let json: Bool
    private let verbose: Bool
    private let total: Int
    private var counts = Counts()
    private var simulatedNanoseconds: UInt64 = 0
    private(set) var failed = 0
    private var completed = 0
    private let start = Report.monotonicSeconds()
    private var lastProgress = Report.monotonicSeconds()

    init(json: Bool, verbose: Bool, total: Int) {
        self.json = json
        self.verbose = verbose
        self.total = total
    }

    private static func monotonicSeconds() -> Int {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return time.tv_sec
    }

    private static func printError(_ text: String) {
        let line = Array((text + "\n").utf8)
        _ = write(STDERR_FILENO, line, line.count)
    }

    mutating func add(_ result: RunResult) {
        completed += 1
        counts.add(result.counts)
        simulatedNanoseconds += result.simulated
        if verbose {
            print(
                "seed \(result.seed): \(result.nodes) nodes, "
                    + "\(result.counts[.operations]) operations, "
                    + "\(result.simulated / 1_000_000) ms, fingerprint \(result.fingerprint)"
            )
        }
        if let failure = result.failure {
            failed += 1
            Self.printError("seed \(result.seed) failed: \(failure)")
            Self.printError("  again: simulate --seed \(result.seed) --trace trace.txt")
        }
        let now = Self.monotonicSeconds()
        if now >= lastProgress + 2 {
            lastProgress = now
            Self.printError("\(completed) of \(total) seeds, \(failed) failed, \(now - start) s")
        }
    }

    func finish() {
        let seconds = simulatedNanoseconds / 1_000_000_000
        if json {
            print(
                "{\"seeds\":\(completed),\"failed\":\(failed),\"simulatedSeconds\":\(seconds),"
                    + "\(counts.json)}"
            )
        } else {
            print("\(completed) seeds, \(failed) failed, \(seconds) simulated s: \(counts.line)")
        }
    }
}
