// Runs one client of a load test, which passes through these stages:
//
//     greeting   sends a first request, and logs in if the node requires it
//     filling    writes initial values to its share of the keys, or creates their sessions
//     ready      waits until all clients have written theirs
//     running    sends the load and records latencies
//     finished   has reported its result, or was replaced by a new connection
//
// The client sends a batch of requests, waits for all replies, and sends the next batch. At a fixed
// rate, latency is measured from the batch's scheduled send time, so a cluster stall shows up in
// every request that it delayed.

import ClusterStatus
import HoldfastWire
import NIOCore
import Transport

final class LoadConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The futures through which the test starts a client and tracks its progress.
    struct Milestones: Sendable {
        /// Completed when the client is connected, logged in, and has had one reply.
        let connected: EventLoopPromise<Void>
        /// Completed when the writes of its initial values are answered, even with errors.
        let filled: EventLoopPromise<Void>
        /// The start time of the test.
        let start: EventLoopFuture<NIODeadline>
        let result: EventLoopPromise<LoadResult>
    }

    private enum Stage {
        case greeting, filling, ready, running, finished
    }

    /// Maximum requests per batch while writing the initial values.
    private static let fillingBatch = 64
    /// How long to wait for replies after the test ends.
    private static let replyTimeout = TimeAmount.seconds(5)
    /// Seconds after which the values of a test expire.
    private static let lifetime = "600"

    private let plan: LoadPlan
    private let target: LoadTarget
    private let login: Login
    private let milestones: Milestones
    /// Replaces a connection that ends before the test begins; `nil` for the last attempt.
    private let reconnect: (() -> Void)?
    private let value: [UInt8]

    private var stage = Stage.greeting
    private var loginStep = Login.Step.sent
    private var parser = ReplyParser()
    private var result = LoadResult()
    /// Keys without an initial value.
    private var unfilled: ArraySlice<[UInt8]>
    /// For each unanswered request, whether it is a write of a key.
    private var inFlight = CircularBuffer<Bool>()
    /// `nil` in the key workload.
    private var sessions: SessionWorkload?
    /// The time from which the batch's latencies are measured.
    private var scheduledAt = NIODeadline.now()
    private var end = NIODeadline.distantFuture
    private var random: UInt64

    /// Creates a client that writes the initial values of the keys `keysToFill`.
    init(
        _ plan: LoadPlan,
        _ target: LoadTarget,
        filling keysToFill: ArraySlice<[UInt8]>,
        _ login: Login,
        seed: Int,
        _ milestones: Milestones,
        reconnect: (() -> Void)?
    ) {
        self.plan = plan
        self.target = target
        self.login = login
        self.milestones = milestones
        self.reconnect = reconnect
        // A test that only writes needs no initial values.
        unfilled = plan.writes < 100 || plan.workload == .sessions ? keysToFill : []
        value = (0..<plan.valueBytes).map { UInt8(ascii: "a") + UInt8($0 % 26) }
        sessions = plan.workload == .sessions ? SessionWorkload(value: value) : nil
        random = UInt64(seed)
    }

    // MARK: Requests

    func handlerAdded(context: ChannelHandlerContext) { send(greeting, context) }

    /// The first request. Its reply shows whether the client must log in.
    private let greeting = ["GET", "bench:0"]

    private func send(_ arguments: [String], _ context: ChannelHandlerContext) {
        var bytes = context.channel.allocator.buffer(capacity: 256)
        RequestEncoder.encode(arguments, into: &bytes)
        context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
    }

    private func sendBatch(_ context: ChannelHandlerContext) {
        var bytes = context.channel.allocator.buffer(capacity: 1_024)
        let now = NIODeadline.now()
        if stage == .filling {
            let batch = unfilled.prefix(Self.fillingBatch)
            unfilled = unfilled.dropFirst(batch.count)
            for (number, key) in zip(batch.indices, batch) {
                if let login = sessions?.initialLogin(number, of: key, now: now) {
                    encode(login, into: &bytes)
                } else {
                    encodeWrite(key, into: &bytes)
                }
            }
        } else {
            let keys = target.keys
            guard !keys.isEmpty else { return waitForKeys(context) }
            for _ in 0..<plan.pipeline {
                let key = keys[nextRandom(keys.count)]
                let percentile = nextRandom(100)
                if let request = sessions?.request(percentile, subject: key, now: now) {
                    encode(request, into: &bytes)
                } else if percentile < plan.writes {
                    encodeWrite(key, into: &bytes)
                } else {
                    encode([Self.get, key], into: &bytes)
                }
            }
        }
        context.writeAndFlush(wrapOutboundOut(bytes), promise: nil)
    }

    /// Tries again later: the node currently leads no group.
    private func waitForKeys(_ context: ChannelHandlerContext) {
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        context.eventLoop.scheduleTask(in: .milliseconds(100)) {
            let (client, context) = bound.value
            client.proceed(context)
        }
    }

    private static let get = Array("GET".utf8)
    private static let set = Array("SET".utf8)
    private static let expiry = [Array("EX".utf8), Array(lifetime.utf8)]

    private func encode(_ request: [[UInt8]], into bytes: inout ByteBuffer) {
        RequestEncoder.encode(request, into: &bytes)
        inFlight.append(false)
    }

    private func encodeWrite(_ key: [UInt8], into bytes: inout ByteBuffer) {
        RequestEncoder.encode([Self.set, key, value] + Self.expiry, into: &bytes)
        inFlight.append(true)
    }

    /// Returns a random number below `bound`, using Knuth's linear congruential generator.
    private func nextRandom(_ bound: Int) -> Int {
        random = random &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return Int((random >> 33) % UInt64(bound))
    }

    // MARK: Replies

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        parser.feed(&bytes)
        do {
            while let reply = try parser.next() { handleReply(reply, context) }
        } catch {
            context.close(promise: nil)
        }
    }

    private func handleReply(_ reply: RESPValue, _ context: ChannelHandlerContext) {
        guard stage != .greeting else { return handleGreetingReply(reply, context) }
        guard let isWrite = inFlight.popFirst() else { return }
        defer { if inFlight.isEmpty { proceed(context) } }
        if case .error(let text) = reply {
            let errorCode = ErrorReply(text).code
            sessions?.handleError(isRedirect: errorCode == "MOVED")
            if errorCode == "MOVED" {
                result.redirected += 1
            } else {
                result.errors[errorCode, default: 0] += 1
            }
            return
        }
        let now = NIODeadline.now()
        let kind =
            sessions == nil ? (isWrite ? .writes : .reads) : sessions?.handle(reply, now: now)
        guard let kind else { return result.wrongReplies += 1 }
        if stage == .running {
            result.add(kind, microseconds: UInt64((now - scheduledAt).nanoseconds) / 1_000)
        }
    }

    private func handleGreetingReply(_ reply: RESPValue, _ context: ChannelHandlerContext) {
        if let next = login.next(after: reply, to: greeting, &loginStep) {
            return send(next, context)
        }
        // Another node may lead the key's group, or none at the moment. Any other error ends the
        // test.
        if case .error(let text) = reply, !["MOVED", "UNAVAILABLE"].contains(ErrorReply(text).code)
        {
            milestones.connected.fail(ProbeError(text))
            return finish(context)
        }
        milestones.connected.succeed()
        stage = .filling
        proceed(context)
    }

    /// Continues after all replies of a batch.
    private func proceed(_ context: ChannelHandlerContext) {
        switch stage {
        case .filling where !unfilled.isEmpty: sendBatch(context)
        case .filling:
            stage = .ready
            milestones.filled.succeed()
            let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
            milestones.start.hop(to: context.eventLoop).whenComplete { start in
                let (client, context) = bound.value
                guard case .success(let start) = start else { return context.close(promise: nil) }
                client.begin(at: start, context)
            }
        case .running: sendNext(context)
        case .greeting, .ready, .finished: return
        }
    }

    private func begin(at start: NIODeadline, _ context: ChannelHandlerContext) {
        guard stage == .ready else { return }
        stage = .running
        end = start + TimeAmount(plan.duration)
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        context.eventLoop.scheduleTask(deadline: end + Self.replyTimeout) {
            let (client, context) = bound.value
            client.finish(context)
        }
        // At a fixed rate, stagger the clients' first batches.
        scheduledAt =
            start
            + TimeAmount.nanoseconds(Int64(nextRandom(1_000)) * (interval.nanoseconds / 1_000))
        sendWhenDue(context)
    }

    /// The interval between this client's batches; zero without a rate.
    private var interval: TimeAmount {
        guard let rate = plan.rate else { return .zero }
        return .nanoseconds(Int64(1e9 * Double(plan.clients * plan.pipeline) / rate))
    }

    private func sendNext(_ context: ChannelHandlerContext) {
        scheduledAt = plan.rate == nil ? .now() : scheduledAt + interval
        guard scheduledAt < end else { return finish(context) }
        sendWhenDue(context)
    }

    private func sendWhenDue(_ context: ChannelHandlerContext) {
        guard scheduledAt > .now() else { return sendBatch(context) }
        let bound = NIOLoopBound((self, context), eventLoop: context.eventLoop)
        context.eventLoop.scheduleTask(deadline: scheduledAt) {
            let (client, context) = bound.value
            if client.stage == .running { client.sendBatch(context) }
        }
    }

    // MARK: Finishing

    private func finish(_ context: ChannelHandlerContext) {
        guard stage != .finished else { return }
        stage = .finished
        result.unanswered = inFlight.count
        milestones.result.succeed(result)
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        if stage == .greeting || stage == .filling, let reconnect {
            stage = .finished
            reconnect()
            return context.fireChannelInactive()
        }
        // This has no effect if a promise is already completed.
        let error = ProbeError("a node closed the connection")
        milestones.connected.fail(error)
        milestones.filled.fail(error)
        if stage != .finished {
            result.lost = 1
            finish(context)
        }
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        context.close(promise: nil)
    }
}
