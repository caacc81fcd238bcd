// Runs one client of a load test, on the event loop of its connection: first `fill`, then `run`.
//
// The client sends a batch of requests, waits for all replies, and sends the next batch. At a fixed
// rate, latency is measured from the batch's scheduled send time, so a cluster stall shows up in
// every request that it delayed.

import ClusterStatus
import HoldfastWire
import NIOCore

final class LoadClient {
    /// Maximum requests per batch while writing the initial values.
    private static let fillingBatch = 64
    /// How long a batch of initial values may take.
    private static let fillingTimeout = TimeAmount.seconds(60)
    /// How long to wait for replies after the test ends.
    private static let replyTimeout = TimeAmount.seconds(5)
    /// Seconds after which the values of a test expire.
    private static let lifetime = "600"

    private let plan: LoadPlan
    private let writePercent: Int
    private let target: LoadTarget
    private let handler: RequestHandler
    private let loop: any EventLoop
    private let value: [UInt8]

    private var result = LoadResult()
    /// The requests of the next batch.
    private var batch = ByteBuffer()
    /// For each unanswered request, whether it is a write of a key.
    private var inFlight = CircularBuffer<Bool>()
    /// `nil` in the key workload.
    private var sessions: SessionWorkload?
    /// The time from which the batch's latencies are measured.
    private var scheduledAt = NIODeadline.now()
    private var end = NIODeadline.distantFuture
    /// `nil` unless the load runs.
    private var finished: EventLoopPromise<LoadResult>?
    private var random: UInt64

    init(
        _ plan: LoadPlan,
        _ target: LoadTarget,
        seed: Int,
        _ handler: NIOLoopBound<RequestHandler>
    ) {
        (self.plan, self.target, random) = (plan, target, UInt64(seed))
        (self.handler, loop, writePercent) = (handler.value, handler.eventLoop, plan.writes ?? 50)
        value = (0..<plan.size).map { UInt8(ascii: "a") + UInt8($0 % 26) }
        sessions = plan.workload == .sessions ? SessionWorkload(value: value) : nil
    }

    // MARK: Stages

    /// Writes initial values, or creates sessions. Error replies only count in the result.
    func fill(_ keys: ArraySlice<[UInt8]>, _ filled: EventLoopPromise<Void>) {
        // A test that only writes needs no initial values.
        guard !keys.isEmpty, writePercent < 100 || sessions != nil else { return filled.succeed() }
        for (number, key) in zip(keys.indices, keys.prefix(Self.fillingBatch)) {
            add(sessions?.initialLogin(number, of: key, now: .now()), orWrite: key)
        }
        let timer = schedule(at: .now() + Self.fillingTimeout, handler.close)
        sendBatch { [self] error in
            timer.cancel()
            if let error { return filled.fail(error) }
            fill(keys.dropFirst(Self.fillingBatch), filled)
        }
    }

    func run(from start: NIODeadline) -> EventLoopFuture<LoadResult> {
        let promise = loop.makePromise(of: LoadResult.self)
        (finished, end) = (promise, start + TimeAmount(plan.duration))
        schedule(at: end + Self.replyTimeout, finish)
        // At a fixed rate, stagger the clients' first batches.
        scheduledAt =
            start + .nanoseconds(Int64(nextRandom(1_000)) * (interval.nanoseconds / 1_000))
        sendLoad()
        return promise.futureResult
    }

    private func finish() {
        result.unanswered = inFlight.count
        finished.take()?.succeed(result)
        handler.close()
    }

    // MARK: The load

    /// The interval between this client's batches; zero without a rate.
    private var interval: TimeAmount {
        guard let rate = plan.rate else { return .zero }
        return .nanoseconds(Int64(1e9 * Double(plan.clients * plan.pipeline) / rate))
    }

    private func sendNext() {
        scheduledAt = plan.rate == nil ? .now() : scheduledAt + interval
        guard scheduledAt < end else { return finish() }
        sendLoad()
    }

    private func sendLoad() {
        guard finished != nil else { return }
        let (now, keys) = (NIODeadline.now(), target.keys)
        guard scheduledAt <= now else {
            schedule(at: scheduledAt, sendLoad)
            return
        }
        // The node currently leads no group.
        guard !keys.isEmpty else {
            schedule(at: now + .milliseconds(100), sendNext)
            return
        }
        for _ in 0..<plan.pipeline {
            let (key, percentile) = (keys[nextRandom(keys.count)], nextRandom(100))
            let request = sessions?.request(percentile, subject: key, now: now)
            add(request ?? (percentile < writePercent ? nil : [Self.get, key]), orWrite: key)
        }
        sendBatch { [self] error in
            guard error != nil else { return sendNext() }
            result.lost = 1
            finish()
        }
    }

    /// Returns a random number below `bound`, using Knuth's linear congruential generator.
    private func nextRandom(_ bound: Int) -> Int {
        random = random &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int((random >> 33) % UInt64(bound))
    }

    @discardableResult
    private func schedule(at time: NIODeadline, _ task: @escaping () -> Void) -> Scheduled<Void> {
        loop.assumeIsolated().scheduleTask(deadline: time, task)
    }

    // MARK: Batches

    private static let get = Array("GET".utf8)
    private static let set = Array("SET".utf8)
    private static let expiry = [Array("EX".utf8), Array(lifetime.utf8)]

    /// Adds `request` to the next batch or, if it is `nil`, a write of `key`.
    private func add(_ request: [[UInt8]]?, orWrite key: [UInt8]) {
        RequestEncoder.encode(request ?? [Self.set, key, value] + Self.expiry, into: &batch)
        inFlight.append(request == nil)
    }

    /// Calls `done` after the last reply, and when the connection ends.
    private func sendBatch(_ done: @escaping (ProbeError?) -> Void) {
        let requests = batch
        batch = ByteBufferAllocator().buffer(capacity: 1_024)
        handler.send(requests) { [self] result in
            switch result {
            case .failure(let error): done(error)
            case .success(let reply):
                guard let isWrite = inFlight.popFirst() else { return }
                record(reply, isWrite: isWrite)
                if inFlight.isEmpty { done(nil) }
            }
        }
    }

    private func record(_ reply: RESPValue, isWrite: Bool) {
        if let code = reply.asError?.code {
            sessions?.handleError(isRedirect: code == "MOVED")
            guard code != "MOVED" else { return result.redirected += 1 }
            return result.errors[code, default: 0] += 1
        }
        let now = NIODeadline.now()
        let kind =
            sessions == nil ? (isWrite ? .writes : .reads) : sessions?.handle(reply, now: now)
        guard let kind else { return result.wrongReplies += 1 }
        if finished != nil {
            result.add(kind, microseconds: UInt64((now - scheduledAt).nanoseconds) / 1_000)
        }
    }
}
