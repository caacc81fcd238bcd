// A Redis client. It sends a pipeline and waits for the replies. After a timeout it closes its
// connection, and continues at another node. `+Visits` has the pipelines.

import Commands
import HoldfastWire
import NIOCore
import RaftCore
import Requests

final class Visitor {
    /// A command, and the attempts of the `ListHistory` that its reply decides.
    typealias Line = (text: String, attempts: [Int])

    let number: Int
    let port: ClientPort
    unowned let cluster: Cluster
    private(set) var connectionCount = 0
    private var socket: Socket?
    private var parser = ReplyParser()
    /// The node that a MOVED has named.
    private var leader: NodeID?
    private var lines: [Line] = []
    private var replies: [RESPValue] = []
    private var completion: (([RESPValue]) -> Void)?
    /// Identifies the running timeout.
    private var timer = 0
    private var mustSucceed = false
    private var isHalfClosed = false

    init(number: Int, in cluster: Cluster) {
        (self.number, self.cluster) = (number, cluster)
        port = number % 2 == 1 && cluster.random.oneIn(2) ? .cluster : .standalone
    }

    var isPhone: Bool { number >= 4 }
    var usesProxy: Bool { !cluster.proxies.isEmpty && port == .standalone && number != 5 }
    var isWaiting: Bool { completion != nil }
    /// Whether the proxy must hide all faults of this run.
    private var isSheltered: Bool { usesProxy && cluster.victim != nil && !isHalfClosed }

    /// Sends a pipeline. `completion` gets the replies; fewer if the connection has ended.
    func send(_ lines: [Line], _ completion: @escaping ([RESPValue]) -> Void) {
        guard cluster.hasVisits else { return }
        let socket = socket ?? connect()
        (self.lines, replies, self.completion) = (lines, [], completion)
        mustSucceed = cluster.isHealed
        cluster.log("client \(number) sends \(lines.map(\.text))")
        if isPhone, !usesProxy, cluster.hasFaults, cluster.random.oneIn(20) {
            socket.heldUntil = cluster.now + cluster.milliseconds(1_000...2_500)
        }
        var bytes = ByteBuffer()
        for line in lines {
            RequestEncoder.encode(
                line.text.utf8.split(separator: 32).map { Array($0) },
                into: &bytes
            )
        }
        while cluster.random.oneIn(2), bytes.readableBytes > 1,
            let part = bytes.readSlice(length: cluster.random.between(1...bytes.readableBytes - 1))
        {
            socket.send(.data(part))
        }
        socket.send(.data(bytes))
        // As `printf … | nc -N` does. At a proxy with one link, the wait for that can make it late.
        isHalfClosed = !isPhone && cluster.random.oneIn(10) && !(usesProxy && mustSucceed)
        if isHalfClosed { socket.send(.end) }
        restartTimeout()
    }

    private func connect() -> Socket {
        let socket: Socket
        if usesProxy {
            cluster.log("client \(number) connects to a proxy")
            socket = cluster.random.pick(cluster.proxies).accept()
        } else {
            let node = leader.take() ?? cluster.random.pick(cluster.ids)
            cluster.log("client \(number) connects to the \(port) port of \(node.rawValue)")
            socket = cluster.connect(from: nil, to: node, port)
        }
        socket.receiver = receive
        (self.socket, parser) = (socket, ReplyParser())
        return socket
    }

    private func disconnect() {
        socket.take()?.close()
        connectionCount += 1
    }

    /// The first client waits forever, and the others until their writes are late.
    private func restartTimeout() {
        timer += 1
        guard number > 0 else { return }
        cluster.after(cluster.milliseconds(600...1_000)) { [self, timer] in
            guard timer == self.timer, isWaiting else { return }
            cluster.counts[.givenUp] += 1
            cluster.log("client \(number) gives up")
            for attempt in lines[replies.count...].flatMap(\.attempts) {
                cluster.history.attempts[attempt].outcome = .givenUp(at: cluster.now)
            }
            finish()
        }
    }

    private func receive(_ segment: Socket.Segment) {
        guard case .data(var bytes) = segment else {
            if isWaiting, isSheltered { cluster.fail("the loss of one node has closed a client") }
            return isWaiting ? finish() : disconnect()
        }
        parser.feed(&bytes)
        while let reply = try? parser.next() {
            guard replies.count < lines.count else {
                return cluster.fail("a reply without a request")
            }
            record(reply, to: lines[replies.count])
            replies.append(reply)
        }
        if replies.count == lines.count { finish() } else { restartTimeout() }
    }

    private func record(_ reply: RESPValue, to line: Line) {
        cluster.counts[reply.asError == nil ? .replies : .errorReplies] += 1
        cluster.log("client \(number): \(line.text) \(line.attempts) -> \(reply.brief)")
        if port == .cluster, let address = reply.asError?.redirect?.address {
            leader = UInt64(address.dropFirst()).map { NodeID($0) }
        } else if let error = reply.asError, error != .noScript {
            // A starting node refuses the commands of a transaction.
            let codes =
                ["UNAVAILABLE", "OVERLOADED"] + (cluster.hasUsers ? ["EXECABORT"] : [])
                + (cluster.proxies.isEmpty ? [] : ["OOM", "EXECABORT"])
            expect(
                !mustSucceed && !isSheltered && codes.contains(error.code)
                    && !error.text.contains("a later write"),
                line.text,
                reply
            )
        }
        for (index, attempt) in line.attempts.enumerated() {
            var part = reply
            if case .array(let parts) = reply, parts.count == line.attempts.count {
                part = parts[index]
            }
            let outcome: ListHistory.Attempt.Outcome
            switch part {
            case .error(let text):
                outcome = ErrorReply(text).effect == .unknown ? .unknown : .notDone
            case .integer(let length): outcome = .appended(length: Int(length))
            case .bulk(let value): outcome = .read(value)
            case .null, .nullArray: outcome = line.text == "EXEC" ? .notDone : .read([])
            default: return expect(false, line.text, reply)
            }
            cluster.history.attempts[attempt].outcome = outcome
            if outcome != .unknown { cluster.history.attempts[attempt].answered = cluster.now }
        }
    }

    private func finish() {
        let isBroken = replies.count < lines.count
        if isBroken, mustSucceed { cluster.fail("a connection ends after the healing") }
        if isHalfClosed, !isBroken { cluster.counts[.halfCloses] += 1 }
        if isBroken || isHalfClosed || leader != nil { disconnect() }
        completion.take()?(replies)
    }

    func expect(_ isRight: Bool, _ request: String, _ reply: RESPValue) {
        if !isRight { cluster.fail("client \(number) got \(reply.brief) for \(request)") }
    }
}

extension RESPValue {
    /// A description for traces and failures.
    var brief: String {
        switch self {
        case .bulk(let bytes): String(decoding: bytes.suffix(21), as: UTF8.self)
        case .array(let values): "\(values.map(\.brief))"
        case .map: self["status"] ?? "a session"
        default: "\(self)"
        }
    }

    /// The text of a map's field.
    subscript(name: String) -> String? {
        guard case .map(let pairs) = self,
            case .bulk(let text)? = pairs.first(where: { $0.hasKey(name) })?.value
        else { return nil }
        return String(decoding: text, as: UTF8.self)
    }
}
