// Checks docs/decisions/0003: on one connection, a pipeline behaves as if its requests ran one
// after the other. And the limits on what a connection holds.

import Commands
import HoldfastWire
import NIOCore
import RaftCore
import TestKit
import Testing

@testable import Requests

@Suite("The requests of one connection")
struct RequestPipelineTests {
    private typealias Pipeline = RequestPipeline

    private static let read = Pipeline.Rule(isWrite: false, isExclusive: false)
    private static let write = Pipeline.Rule(isWrite: true, isExclusive: false)
    private static let readAll = Pipeline.Rule(isWrite: false, isExclusive: true)
    private static let writeAll = Pipeline.Rule(isWrite: true, isExclusive: true)

    private static func pipeline(
        requestsMax: Int = 100,
        requestBytesMax: Int = 1_000,
        runningMax: Int = 10,
        replyBytesMax: Int = 100,
        _ rules: [Pipeline.Rule] = []
    ) -> Pipeline {
        let pipeline = Pipeline(
            bounds: .init(requestsMax: requestsMax, replyBytesMax: replyBytesMax)
        )
        pipeline.bounds.requestBytesMax = requestBytesMax * Pipeline.frame.byteCount
        pipeline.bounds.runningMax = runningMax
        for rule in rules { pipeline.append(rule) }
        return pipeline
    }

    /// Returns the requests that start now, by number.
    private static func started(_ pipeline: Pipeline, unsentBytes: Int = 0) -> [Int] {
        var started: [Int] = []
        while let next = pipeline.startNext(unsentBytes: unsentBytes) {
            started.append(next.number)
        }
        return started
    }

    @Test("no write starts beside one to several groups, which may have parts left to submit")
    func partsFirst() {
        let pipeline = Self.pipeline([Self.writeAll, Self.write, Self.write])
        #expect(Self.started(pipeline) == [0])
        pipeline.removeFront()
        #expect(Self.started(pipeline) == [1, 2])
    }

    @Test("a message waits for the writes to other slots, but not for other messages")
    func messages() {
        func rule(_ slot: UInt16, isMessage: Bool = false) -> Pipeline.Rule {
            .init(isWrite: true, isExclusive: false, slot: slot, isMessage: isMessage)
        }
        let message = rule(1, isMessage: true)
        let pipeline = Self.pipeline([rule(2), message])
        #expect(Self.started(pipeline) == [0])
        pipeline.removeFront()
        #expect(Self.started(pipeline) == [1])
        let together = Self.pipeline([rule(1), message, rule(2, isMessage: true)])
        #expect(Self.started(together) == [0, 1])
        let same = Self.pipeline([rule(1), message])
        #expect(Self.started(same) == [0, 1])
        #expect(same.running(1).flatMap(same.runningWrite)?.number == 0)
        #expect(Self.started(Self.pipeline([message, rule(2, isMessage: true)])) == [0, 1])
    }

    @Test("a read that may write runs only beside reads of other keys")
    func updates() {
        func rule(_ key: Int?, mayWrite: Bool = false) -> Pipeline.Rule {
            .init(isWrite: false, isExclusive: false, mayWrite: mayWrite, key: key)
        }
        let update = rule(1, mayWrite: true)
        for other in [rule(1), rule(nil), update, Self.write] {
            #expect(Self.started(Self.pipeline([update, other])) == [0])
            let pipeline = Self.pipeline([other, update])
            #expect(Self.started(pipeline) == [0])
            pipeline.removeFront()
            #expect(Self.started(pipeline) == [1])
        }
        let several = [rule(2), update, rule(2), rule(3, mayWrite: true)]
        #expect(Self.started(Self.pipeline(several)) == [0, 1, 2, 3])
    }

    @Test("reads run beside reads and writes beside writes, and neither overtakes the other")
    func kinds() {
        let pipeline = Self.pipeline([Self.read, Self.read, Self.write, Self.write, Self.read])
        check(Self.started(pipeline), [0, 1])
        pipeline.finish(1, with: ByteBuffer(string: "b"))
        check(Self.started(pipeline), [])
        pipeline.removeFront()
        check(Self.started(pipeline), [2, 3])
        pipeline.finish(2, with: ByteBuffer(string: "c"))
        check(Self.started(pipeline), [])
        pipeline.finish(3, with: ByteBuffer(string: "d"))
        check(Self.started(pipeline), [4])
    }

    @Test(
        "a request to several groups waits for all before it, and a read behind it for its writes"
    )
    func exclusive() {
        let pipeline = Self.pipeline([Self.read, Self.readAll, Self.read, Self.writeAll, Self.read])
        check(Self.started(pipeline), [0])
        pipeline.removeFront()
        check(Self.started(pipeline), [1, 2])
        pipeline.removeFront()
        pipeline.removeFront()
        check(Self.started(pipeline), [3])
        pipeline.removeFront()
        check(Self.started(pipeline), [4])
    }

    @Test("replies leave in the order of the requests, refusals among them")
    func order() {
        let pipeline = Self.pipeline([Self.read, Self.read])
        pipeline.append(answered: ByteBuffer(string: "refused"))
        pipeline.append(Self.read)
        check(Self.started(pipeline), [0, 1, 3])
        pipeline.finish(3, with: ByteBuffer(string: "d"))
        pipeline.finish(1, with: ByteBuffer(string: "b"))
        check(pipeline.popReply(), nil)
        pipeline.removeFront()
        let replies = (0..<4).map { _ in pipeline.popReply().map { String(buffer: $0) } }
        #expect(replies == ["b", "refused", "d", nil])
        #expect(pipeline.isEmpty)
    }

    @Test("no write starts while an earlier one waits to be submitted again")
    func postponed() {
        let pipeline = Self.pipeline([Self.write, Self.write])
        check(pipeline.startNext(unsentBytes: 0)?.number, 0)
        #expect(pipeline.startNext(unsentBytes: 0, admitsWrites: false) == nil)
        check(Self.started(pipeline), [1])
    }

    @Test("a write finds later ones that were started before it is submitted again")
    func overtaken() throws {
        let pipeline = Self.pipeline([Self.write, Self.write, Self.write])
        let first = try #require(pipeline.startNext(unsentBytes: 0))
        #expect(pipeline.writes(after: first).isEmpty)
        let second = try #require(pipeline.startNext(unsentBytes: 0))
        pipeline.finish(1, with: ByteBuffer(string: "b"))
        #expect(pipeline.writes(after: first).map(\.sequence) == [1])
        #expect(pipeline.writes(after: second).isEmpty)
    }

    @Test("replies behind the request in front do not block it, however long they are")
    func longReplies() {
        let pipeline = Self.pipeline(replyBytesMax: 10, [Self.read])
        pipeline.append(answered: ByteBuffer(string: String(repeating: "x", count: 100)))
        check(Self.started(pipeline), [0])
    }

    @Test("the pipeline keeps its limits, and continues when there is room")
    func bounds() {
        let three = [Self.read, Self.read, Self.read]
        let few = Self.pipeline(requestsMax: 3, runningMax: 2, three)
        #expect(!few.hasCapacity)
        check(Self.started(few), [0, 1])
        few.removeFront()
        #expect(few.hasCapacity)
        check(Self.started(few), [2])

        let small = Self.pipeline(requestBytesMax: 3, replyBytesMax: 4, three)
        #expect(!small.hasCapacity)
        check(Self.started(small, unsentBytes: 4), [])
        check(small.startNext(unsentBytes: 0)?.number, 0)
        check(small.startNext(unsentBytes: 0)?.number, 1)
        small.finish(1, with: ByteBuffer(string: "bbb"))
        check(Self.started(small, unsentBytes: 1), [])
        check(Self.started(small), [2])
        small.removeFront()
        check(small.popReply() != nil, true)
        #expect(small.hasCapacity)
    }

    @Test("replies to requests that are unknown or not running change nothing")
    func strangers() {
        let pipeline = Self.pipeline([Self.read, Self.read])
        pipeline.finish(0, with: ByteBuffer(string: "early"))
        pipeline.finish(7, with: ByteBuffer(string: "unknown"))
        check(pipeline.popReply(), nil)
        check(Self.started(pipeline), [0, 1])
        pipeline.removeFront()
        #expect(pipeline.running(0) == nil)
        #expect(pipeline.running(1)?.number == 1)
    }

    // MARK: Compared with a model

    private enum Step: Hashable {
        case get(Int)
        case set(Int, Int)
        /// Runs on each group separately.
        case getAll
        case setAll(Int)

        var rule: RequestPipeline.Rule {
            switch self {
            case .get: .init(isWrite: false, isExclusive: false)
            case .set: .init(isWrite: true, isExclusive: false)
            case .getAll: .init(isWrite: false, isExclusive: true)
            case .setAll: .init(isWrite: true, isExclusive: true)
            }
        }
    }

    /// One part of a running request at a group, which handles one key.
    private struct Job {
        var sequence: UInt64
        var write: Int?
    }

    /// Three groups that run asynchronously: each applies its writes in order and answers its reads
    /// at any time.
    private struct Store {
        var values = [0, 0, 0]
        var writes: [[Job]] = [[], [], []]
        var reads: [[Job]] = [[], [], []]

        mutating func submit(_ step: Step, _ sequence: UInt64) {
            switch step {
            case .get(let key): reads[key].append(Job(sequence: sequence))
            case .set(let key, let value): writes[key].append(Job(sequence: sequence, write: value))
            case .getAll: for key in 0..<3 { reads[key].append(Job(sequence: sequence)) }
            case .setAll(let value):
                for key in 0..<3 { writes[key].append(Job(sequence: sequence, write: value)) }
            }
        }

        /// Runs one job of a random group, and returns the value that it read or wrote.
        mutating func work(_ random: inout SeededRandom) -> (sequence: UInt64, value: Int)? {
            let key = Int.random(in: 0..<3, using: &random)
            if Bool.random(using: &random), let job = writes[key].first, let value = job.write {
                writes[key].removeFirst()
                values[key] = value
                return (job.sequence, value)
            }
            guard let index = reads[key].indices.randomElement(using: &random) else { return nil }
            return (reads[key].remove(at: index).sequence, values[key])
        }
    }

    @Test("in whatever order the groups work, the replies are those of one request at a time")
    func sequential() {
        for seed in 1...200 {
            var random = SeededRandom(UInt64(seed))
            let steps = (1...60).map { number -> Step in
                switch Int.random(in: 0..<10, using: &random) {
                case 0: .getAll
                case 1: .setAll(number)
                case 2...5: .set(Int.random(in: 0..<3, using: &random), number)
                default: .get(Int.random(in: 0..<3, using: &random))
                }
            }
            let replies = Self.replies(to: steps, &random)
            #expect(replies == Self.expected(steps), "seed \(seed)")
        }
    }

    private static func expected(_ steps: [Step]) -> [Int] {
        var values = [0, 0, 0]
        return steps.map { step in
            switch step {
            case .get(let key): return values[key]
            case .set(let key, let value): values[key] = value
            case .getAll: return values.reduce(0, +)
            case .setAll(let value): values = [value, value, value]
            }
            return 0
        }
    }

    private static func replies(to steps: [Step], _ random: inout SeededRandom) -> [Int] {
        let pipeline = pipeline(requestsMax: 20, runningMax: 8)
        var store = Store()
        var sums: [UInt64: Int] = [:]
        var parts: [UInt64: Int] = [:]
        var waiting = steps[...]
        var replies: [Int] = []
        while replies.count < steps.count {
            if pipeline.hasCapacity, let step = waiting.popFirst() {
                pipeline.append(step.rule)
            }
            while let next = pipeline.startNext(unsentBytes: 0) {
                store.submit(steps[next.number], next.sequence)
            }
            guard let (sequence, value) = store.work(&random),
                let step = pipeline.running(sequence).map({ steps[$0.number] })
            else { continue }
            parts[sequence, default: 0] += 1
            if !step.rule.isWrite { sums[sequence, default: 0] += value }
            guard !step.rule.isExclusive || parts[sequence] == 3 else { continue }
            let reply = ByteBuffer(integer: sums[sequence] ?? 0)
            if sequence == pipeline.front {
                pipeline.removeFront()
                replies.append(sums[sequence] ?? 0)
            } else {
                pipeline.finish(sequence, with: reply)
            }
            while var ready = pipeline.popReply() { replies.append(ready.readInteger() ?? -1) }
        }
        return replies
    }
}

extension RequestPipeline {
    fileprivate static let frame = RequestFrame(arguments: [Array("PING".utf8)])

    fileprivate func append(_ rule: Rule) {
        let request = ClientRequest(
            .local(.reply(.ok)),
            Self.frame,
            CommandTable.all[0],
            tick: 0,
            at: .zero
        )
        request.rule = rule
        append(request)
    }

    fileprivate func startNext(unsentBytes: Int) -> ClientRequest? {
        startNext(unsentBytes: unsentBytes, admitsWrites: true)
    }
}

extension ClientRequest {
    fileprivate var number: Int { Int(sequence) }
}
