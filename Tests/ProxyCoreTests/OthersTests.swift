// Tests a proxy in front of an old Redis: what each side gets, and what its clients get.

import Commands
import Keyspace
import Testing

@testable import ProxyCore

/// An old Redis that answers only the proxy's own PING.
private final class TestRedis {
    /// `nil` makes it silent.
    var pong: String? = "+PONG\r\n"
    var isDown = false
    private(set) var links: [TestSocket] = []
    private var pulse = TestSocket()

    func connect(_ delegate: any SocketDelegate) -> TestSocket {
        let socket = TestSocket()
        socket.delegate = delegate
        if delegate is OldRedis { pulse = socket } else { links.append(socket) }
        return socket
    }

    func serve() {
        for socket in [pulse] + links where isDown || !socket.isOpen {
            socket.isOpen = true
            if isDown { socket.breaks() } else { socket.delegate?.opened() }
        }
        if let pong, !pulse.text().isEmpty { pulse.receive(pong) }
    }

    var link: TestSocket {
        serve()
        return links.last ?? TestSocket()
    }
}

@Suite("A proxy with an old Redis")
struct OthersTests {
    private let bench = ProxyBench()
    private let redis = TestRedis()

    init() {
        bench.proxy.oldRedis = OldRedis(
            sessions: SessionNames(prefixes: ["s:"]),
            hasTLS: false,
            connect: redis.connect,
            report: { _ in }
        )
        tick()
    }

    private func tick(_ count: Int = 1) {
        for _ in 0..<count {
            bench.tick()
            redis.serve()
        }
    }

    /// Returns a client that has a link to each side.
    private func sharedClient() -> TestSocket {
        let client = bench.client(sending: "GET s:0\r\nGET c\r\n")
        bench.link.receive("$-1\r\n")
        redis.link.receive("$-1\r\n")
        _ = (client.text(), bench.link.text(), redis.link.text())
        return client
    }

    @Test("a pipeline keeps its order, and each side gets its runs at once")
    func order() {
        let client = bench.client(sending: "SET a 1\r\nZADD z 1 b\r\nDEL s:1\r\nINCR a\r\n")
        #expect(redis.link.requests() == ["SET a 1", "ZADD z 1 b"] && bench.links.isEmpty)
        redis.link.receive("+OK\r\n-UNAVAILABLE its own\r\n")
        #expect(bench.link.requests() == ["#0 DEL s:1"] && redis.link.requests().isEmpty)
        bench.link.receive(":1\r\n")
        #expect(redis.link.requests() == ["INCR a"])
        redis.link.receive(":2\r\n")
        #expect(client.text() == "+OK\r\n-UNAVAILABLE its own\r\n:1\r\n:2\r\n")
    }

    @Test("a lost request is not repeated: a worker is closed, and a client with sessions is not")
    func lostRequest() {
        let worker = bench.client(sending: "BRPOP jobs 0\r\n")
        redis.link.breaks()
        #expect(worker.delegate == nil && worker.text().isEmpty)
        let client = sharedClient()
        client.receive("LPUSH jobs 1\r\nGET s:1\r\n")
        redis.link.breaks()
        #expect(
            client.text().contains("outcome is unknown") && bench.link.requests() == ["GET s:1"]
        )
        bench.link.receive("$-1\r\n")
        client.receive("GET a\r\n")
        #expect(redis.link.requests() == ["GET a"] && redis.links.count == 3)
    }

    @Test("after a lost link, a node answers PING before the next request gets its error")
    func lostPing() {
        let client = sharedClient()
        client.receive("PING\r\nINCR a\r\n")
        redis.link.breaks()
        #expect(client.text().isEmpty && bench.link.requests() == ["PING"])
        bench.link.receive("+PONG\r\n")
        #expect(client.text().hasPrefix("+PONG\r\n-UNAVAILABLE the old Redis"))
    }

    @Test("a blocked client waits without a limit, and the old Redis sees the end of its input")
    func blocking() {
        let worker = bench.client(sending: "BRPOP jobs 0\r\n")
        tick(2 * ProxyLimits.requestTicks)
        #expect(worker.text().isEmpty && bench.proxy.counts.pauses == 0)
        worker.delegate?.inputEnded()
        #expect(redis.link.isOutputClosed)
    }

    @Test("a save that has waited behind the old Redis does not run after its client has left")
    func lateSave() {
        let client = sharedClient()
        client.receive("BRPOP jobs 9\r\nSET s:1 old\r\n")
        tick(20)
        client.delegate?.inputEnded()
        redis.link.receive("*-1\r\n")
        #expect(bench.link.requests().isEmpty && client.delegate == nil)
    }

    @Test("while the old Redis is down, a new client is set up and served by a node")
    func redisDown() {
        redis.isDown = true
        tick(2)
        let client = bench.client(sending: "SELECT 1\r\nGET a\r\nGET s:1\r\n")
        #expect(bench.link.requests() == ["SELECT 1"])
        bench.link.receive("+OK\r\n")
        redis.serve()
        #expect(client.text().hasPrefix("+OK\r\n-LOADING") && bench.link.requests() == ["GET s:1"])
        bench.link.receive("$-1\r\n")
        redis.isDown = false
        tick(3)
        client.receive("GET a\r\n")
        #expect(redis.link.requests() == ["SELECT 1"])
        redis.link.receive("+OK\r\n")
        #expect(redis.link.requests() == ["GET a"])
    }

    @Test("a silent Redis fails only the requests that keep a session waiting")
    func redisSilent() {
        let (client, patient) = (sharedClient(), sharedClient())
        redis.pong = nil
        client.receive("GET a\r\nGET s:1\r\nGET b\r\nGET s:2\r\n")
        patient.receive("GET a\r\n")
        tick(ProxyLimits.oldRedisSilentTicks - 1)
        #expect(client.text().isEmpty)
        tick(ProxyLimits.oldRedisPulseTicks + 1)
        #expect(client.text().hasPrefix("-UNAVAILABLE the old Redis is silent"))
        tick()
        bench.links[0].receive("$-1\r\n")
        #expect(client.text().hasPrefix("$-1\r\n-LOADING") && patient.text().isEmpty)
        #expect(bench.links[0].requests() == ["GET s:1", "GET s:2"])
    }

    @Test("a login for Holdfast never reaches the old Redis, also while no node answers")
    func secretLogin() {
        _ = bench.client(sending: "AUTH web secret\r\nGET a\r\n")
        #expect(bench.link.requests() == ["AUTH web secret"])
        bench.link.receive("+OK\r\n")
        #expect(redis.link.requests() == ["GET a"])
        bench.pulses = [:]
        tick(100)
        let client = bench.client(sending: "AUTH web secret\r\nHELLO 3 AUTH web secret\r\n")
        #expect(client.text() == "+OK\r\n" && redis.link.requests() == ["HELLO 3"])
    }

    @Test("an old Redis that demands a login checks it, and a node's refusal is explained")
    func sharedLogin() {
        redis.pong = "-NOAUTH Authentication required.\r\n"
        tick(ProxyLimits.oldRedisPulseTicks)
        let client = bench.client(sending: "AUTH old\r\nGET s:1\r\n")
        #expect(redis.link.requests() == ["AUTH old"])
        redis.link.receive("+OK\r\n")
        #expect(bench.link.requests() == ["AUTH default old"])
        bench.link.receive("-WRONGPASS invalid\r\n")
        #expect(client.text().contains("(WRONGPASS invalid)") && client.delegate != nil)
    }

    @Test("the login reaches an old Redis that has got a password meanwhile")
    func newPassword() {
        let client = bench.client(sending: "AUTH web old\r\nGET a\r\nSELECT 0\r\n")
        bench.link.receive("+OK\r\n")
        redis.pong = "-NOAUTH Authentication required.\r\n"
        redis.link.receive(redis.pong ?? "")
        tick(2 * ProxyLimits.oldRedisPulseTicks)
        #expect(client.text().contains("NOAUTH") && redis.link.requests() == ["AUTH web old"])
    }

    @Test("a database that the old Redis has selected applies to sessions too")
    func select() {
        let client = sharedClient()
        client.receive("SELECT 2\r\nGET s:1\r\n")
        redis.link.receive("+OK\r\n")
        #expect(bench.link.requests() == ["SELECT 2"])
    }

    @Test("a transaction goes to the side of its first key")
    func transactions() {
        let client = sharedClient()
        client.receive("MULTI\r\nINCR a\r\nPING\r\nEXEC\r\nMULTI\r\nDEL s:1\r\nEXEC\r\n")
        #expect(redis.link.requests() == ["MULTI", "INCR a", "PING", "EXEC"])
        redis.link.receive("+OK\r\n+QUEUED\r\n+QUEUED\r\n*0\r\n")
        for (request, reply) in [("MULTI", "+OK"), ("DEL s:1", "+QUEUED"), ("#0 EXEC", "*0")] {
            #expect(bench.link.requests() == [request])
            bench.link.receive(reply + "\r\n")
        }
        #expect(client.text() == "+OK\r\n+QUEUED\r\n+QUEUED\r\n*0\r\n+OK\r\n+QUEUED\r\n*0\r\n")
    }

    @Test("a mixed transaction runs nowhere")
    func mixedTransaction() {
        let client = sharedClient()
        client.receive("MULTI\r\nINCR c:1\r\nDEL s:1\r\nINCR c:2\r\nEXEC\r\n")
        redis.link.receive("+OK\r\n+QUEUED\r\n")
        redis.link.receive("+QUEUED\r\n")
        #expect(redis.link.requests() == ["MULTI", "INCR c:1", "INCR c:2", "DISCARD"])
        let text = client.text()
        #expect(text.contains("'s:' in Holdfast and 'c:'") && text.contains("-EXECABORT"))
        #expect(bench.link.requests().isEmpty)
    }

    @Test(
        "the rest of a transaction does not run after its link has ended",
        arguments: [true, false]
    )
    func lostTransaction(isWatching: Bool) {
        let client = sharedClient()
        client.receive(isWatching ? "WATCH a\r\n" : "MULTI\r\nINCR a\r\n")
        redis.link.receive(isWatching ? "+OK\r\n" : "+OK\r\n+QUEUED\r\n")
        redis.link.breaks()
        client.receive("\(isWatching ? "MULTI\r\n" : "")INCR b\r\nEXEC\r\n")
        redis.link.receive("+OK\r\n+QUEUED\r\n")
        #expect(redis.link.requests() == ["MULTI", "INCR b", "DISCARD"])
        #expect(client.text().contains(isWatching ? "*-1\r\n" : "-EXECABORT"))
    }

    @Test("a list of keys lacks the outdated sessions")
    func listing() {
        let client = bench.client(sending: "SCAN 0\r\nKEYS *\r\n")
        redis.link.receive("*2\r\n$1\r\n7\r\n*2\r\n$3\r\ns:1\r\n$1\r\na\r\n*1\r\n$3\r\ns:2\r\n")
        #expect(client.text() == "*2\r\n$1\r\n7\r\n*1\r\n$1\r\na\r\n*0\r\n")
    }

    @Test("a search for sessions covers both sides")
    func search() {
        let client = bench.client(sending: "KEYS s:*\r\nSCAN 0 MATCH *sess*\r\n")
        #expect(bench.link.requests() == ["KEYS s:*"])
        bench.link.receive("*1\r\n$3\r\ns:1\r\n")
        redis.link.receive("*2\r\n$3\r\ns:2\r\n$1\r\na\r\n")
        #expect(client.text() == "*2\r\n$3\r\ns:1\r\n$1\r\na\r\n")
        var side = bench.link
        for (cursor, sent, next) in [
            ("5", "5", "5"), ("0", "0", "4503599627370496"), ("7", "7", "4503599627370503"),
            ("0", "", "0"),
        ] {
            side.receive("*2\r\n$1\r\n\(cursor)\r\n*0\r\n")
            #expect(client.text() == "*2\r\n$\(next.count)\r\n\(next)\r\n*0\r\n")
            guard next != "0" else { break }
            client.receive("SCAN \(next) MATCH *sess*\r\n")
            side = next == cursor ? bench.link : redis.link
            #expect(side.requests().last == "SCAN \(sent) MATCH *sess*")
        }
    }

    @Test("a script that the old Redis has loaded runs for a session")
    func script() {
        let sum = bench.proxy.reader.secrets.sum(ofScript: Array("text".utf8))
        _ = bench.client(sending: "SCRIPT LOAD text\r\nEVALSHA \(sum) 1 s:1\r\n")
        redis.link.receive("$\(sum.utf8.count)\r\n\(sum)\r\n")
        #expect(bench.link.requests() == ["#0 EVAL text 1 s:1"])
    }

    @Test("a subscriber gets messages between the replies of a node, and notices a lost link")
    func subscriber() {
        let (confirmation, message) = (
            ">3\r\n$10\r\nssubscribe\r\n$1\r\na\r\n:1\r\n", ">2\r\n$10\r\ninvalidate\r\n_\r\n"
        )
        let client = bench.client(sending: "HELLO 3\r\nSSUBSCRIBE a\r\nGET s:1\r\n")
        redis.link.receive("%0\r\n")
        redis.link.receive(message + confirmation)
        bench.link.receive("%0\r\n")
        redis.link.receive(message)
        bench.link.receive("_\r\n")
        #expect(client.text() == "%0\r\n" + message + confirmation + message + "_\r\n")
        redis.link.breaks()
        #expect(client.delegate == nil)
    }
}
