// Checks the history of a chaos run: reads one JSON object per line, each an attempt of a client,
// and prints each object (a key, a list, a lock, a subject) that is not linearizable.

import ArgumentParser
import Checkers
import FoundationEssentials

@main
struct CheckHistory: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "check-history",
        abstract: "Checks a client history recorded by scripts/chaos.",
        discussion: """
            Prints one JSON object. Exit codes: 0 some order of the operations explains every \
            reply, 1 none does, 2 the search for an order reached its limit, 64 the history cannot \
            be read.
            """
    )

    @Argument(help: "The history file, with one JSON object per line.")
    var file: String

    @Option(help: "Milliseconds by which the clocks of nodes and clients may differ.")
    var spread = Self.defaultSpread

    private static let defaultSpread: UInt64 = 250

    func run() throws {
        let result: Result
        do {
            result = try check()
        } catch {
            throw ValidationError("\(file) is not a valid history: \(error)")
        }
        print(String(decoding: try JSONEncoder().encode(result), as: UTF8.self))
        if !result.broken.isEmpty { throw ExitCode(1) }
        if !result.undecided.isEmpty || result.objects == 0 { throw ExitCode(2) }
    }

    private func check() throws -> Result {
        var objects: [String: [Line]] = [:]
        let decoder = JSONDecoder()
        for text in try Data(contentsOf: URL(filePath: file)).split(separator: UInt8(ascii: "\n")) {
            let line = try decoder.decode(Line.self, from: text)
            objects[line.object, default: []].append(line)
        }
        var result = Result()
        for (name, lines) in objects.sorted(by: { $0.key < $1.key }) {
            result.objects += 1
            for verdict in try verdicts(of: lines) {
                switch verdict {
                case .valid: break
                case .broken(let reason): result.broken.append("\(name): \(reason)")
                case .undecided: result.undecided.append(name)
                }
            }
        }
        return result
    }

    /// Checks the lines of one object. A wide spread allows so many states that the search may give
    /// up. Then the default spread is tried: an order that it allows, a wider one allows too.
    private func verdicts(of lines: [Line]) throws -> [Verdict] {
        let verdicts = try Line.check(lines, ClockBounds(spread: spread * 1_000_000))
        guard spread > Self.defaultSpread, verdicts.contains(.undecided) else { return verdicts }
        let strict = try Line.check(lines, ClockBounds(spread: Self.defaultSpread * 1_000_000))
        return zip(verdicts, strict).map { $0 == .undecided && $1 == .valid ? .valid : $0 }
    }

    private struct Result: Encodable {
        var objects = 0
        var broken: [String] = []
        var undecided: [String] = []
    }
}
