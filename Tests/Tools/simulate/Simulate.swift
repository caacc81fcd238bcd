// Runs seeds of the simulator and prints the results. See `--help`.

import ArgumentParser
import Glibc
import Simulation

@main
struct Simulate: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Simulates a whole cluster in one thread, deterministically from a seed.",
        discussion: """
            Exit codes: 0 all seeds passed; 1 a seed failed: the output says why and how to run it \
            again; 64 the arguments are invalid; 70 the code under test trapped.
            """
    )

    @Option(help: "Runs this seed.")
    var seed: UInt64?

    @Option(help: "Runs these seeds, as FIRST..LAST.")
    var seeds: String?

    @Option(help: "Writes the trace of the seed to this file, one line for each event.")
    var trace: String?

    @Flag(help: "Prints the counts as one JSON object.")
    var json = false

    @Flag(help: "Prints a line for each seed, with its fingerprint.")
    var verbose = false

    @Flag(help: "Continues after a failed seed.")
    var keepGoing = false

    @Flag(help: "Runs only the simulation of requests, which is the shorter part of a seed.")
    var onlyRequests = false

    func validate() throws {
        guard (seed == nil) != (seeds == nil) else {
            throw ValidationError("Give either --seed or --seeds.")
        }
        if trace != nil, seed == nil { throw ValidationError("--trace needs --seed.") }
        if let seeds, Self.range(seeds) == nil {
            throw ValidationError("\(seeds) is not FIRST..LAST.")
        }
    }

    private static func range(_ text: String) -> ClosedRange<UInt64>? {
        let bounds = text.split(separator: ".", omittingEmptySubsequences: true)
        guard bounds.count == 2, let first = UInt64(bounds[0]), let last = UInt64(bounds[1]),
            first <= last
        else { return nil }
        return first...last
    }

    func run() throws {
        Trap.install()
        let range = seed.map { $0...$0 } ?? seeds.flatMap(Self.range)
        guard let range else { throw ExitCode.validationFailure }
        var report = Report(json: json, verbose: verbose, total: range.count)
        for seed in range {
            Trap.seed = seed
            let result = try run(seed)
            report.add(result)
            if result.failure != nil, !keepGoing { break }
        }
        report.finish()
        if report.failed > 0 { throw ExitCode(1) }
    }

    private func run(_ seed: UInt64) throws -> RunResult {
        guard let trace else { return simulate(Options(seed: seed), onlyRequests: onlyRequests) }
        guard let file = fopen(trace, "w") else {
            throw ValidationError("\(trace) cannot be written.")
        }
        // Line-buffered, so that a trap does not lose the end of the trace.
        setvbuf(file, nil, _IOLBF, 0)
        let result = simulate(Options(seed: seed), onlyRequests: onlyRequests) { line in
            _ = fputs(line, file)
            _ = fputs("\n", file)
        }
        guard fclose(file) == 0 else { throw ValidationError("\(trace) cannot be written.") }
        return result
    }
}
