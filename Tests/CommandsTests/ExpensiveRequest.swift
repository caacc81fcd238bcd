// Reads expensive.txt, which explains its format.

import Foundation
import Testing

/// One line of the file.
struct ExpensiveRequest: Sendable, CustomTestStringConvertible {
    private let words: [String]
    /// How often it runs to make the state; `nil` for a request that is priced.
    let stateCount: Int?

    var testDescription: String { words.joined(separator: " ") }
    /// Whether each of its repeats has other arguments.
    var isNumbered: Bool { words.contains { $0.contains("#") } }

    static let all: [ExpensiveRequest] = {
        let file = URL(filePath: #filePath).deletingLastPathComponent().appending(
            path: "expensive.txt"
        )
        let text = (try? String(contentsOf: file, encoding: .utf8)) ?? ""
        return text.split(separator: "\n").filter { $0.first != ";" }.map { line in
            let words = line.split(separator: " ").map(String.init)
            let count = words[0].last == "*" ? Int(words[0].dropLast()) : nil
            return ExpensiveRequest(
                words: count == nil ? words : Array(words[1...]),
                stateCount: count
            )
        }
    }()

    func arguments(number: Int, _ secrets: [String: [UInt8]] = [:]) -> [[UInt8]] {
        let split = words.firstIndex { $0.hasPrefix("...") } ?? words.count
        let times = split < words.count ? Int(words[split].dropFirst(3)) ?? 0 : 0
        let repeated = words.dropFirst(split + 1).map { word in
            Word(secrets[word].map { String(decoding: $0, as: UTF8.self) } ?? word, number: number)
        }
        var all = words[..<split].map { secrets[$0] ?? Word($0, number: number).bytes(at: 0) }
        for index in 0..<times {
            for word in repeated { all.append(word.bytes(at: index)) }
        }
        return all
    }
}

private struct Word {
    private let parts: [[UInt8]]
    private let length: Int

    init(_ text: String, number: Int) {
        let halves = text.utf8.split(separator: UInt8(ascii: "~"))
        length = halves.count > 1 ? Int(String(decoding: halves[1], as: UTF8.self)) ?? 0 : 0
        let numbered = halves[0].split(
            separator: UInt8(ascii: "#"),
            omittingEmptySubsequences: false
        )
        .joined(separator: "\(number)".utf8)
        parts = numbered.split(separator: UInt8(ascii: "@"), omittingEmptySubsequences: false).map(
            Array.init
        )
    }

    func bytes(at index: Int) -> [UInt8] {
        let start = parts.count == 1 ? parts[0] : parts[0] + Array("\(index)".utf8) + parts[1]
        guard length > start.count else { return start }
        // Without optimization a loop over megabytes would take seconds.
        return [UInt8](unsafeUninitializedCapacity: length) { buffer, count in
            buffer.initialize(repeating: UInt8(ascii: "a"))
            UnsafeMutableRawBufferPointer(buffer).copyBytes(from: start)
            count = length
        }
    }
}
