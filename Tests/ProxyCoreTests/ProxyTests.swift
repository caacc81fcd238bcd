// Tests what the proxy sends to which node, and what its clients get.

import Bytes
import Commands
import Testing

@testable import ProxyCore

@Suite("The proxy")
struct ProxyTests {
    private let bench = ProxyBench()

    @Test(
        "after a broken link the writes go to another node with their numbers, before a later read"
    )
    func repeats() {
        let client = bench.client(sending: "INCR a\r\nINCR a\r\nINCR a\r\nGET a\r\n")
        #expect(bench.link.requests() == ["#0 INCR a", "#1 INCR a", "#2 INCR a"])
        bench.link.receive(":1\r\n-UNAVAILABLE no leader; nothing was done\r\n")
        bench.tick()
        #expect(bench.links.count == 2 && bench.link.node != 1 && bench.links[0].wasReset)
        #expect(bench.link.requests() == ["#1 INCR a", "#2! INCR a"])
        bench.link.receive(":2\r\n:3\r\n")
        #expect(bench.link.requests() == ["GET a"] && client.text() == ":1\r\n:2\r\n:3\r\n")
    }

    @Test(
        "no write follows a save that a node may answer without a receipt",
        arguments: [false, true]
    )
    func loneSave(hasSlack: Bool) {
        bench.pulses[1]?.hasSlack = hasSlack
        bench.tick(ProxyLimits.awayTicks)
        let client = bench.client(sending: "SETEX a 100 1\r\n")
        client.receive("SETEX b 100 1\r\nDEL a\r\n")
        #expect(bench.link.requests().count == (hasSlack ? 1 : 3))
        bench.link.receive("+OK\r\n")
        #expect(bench.link.requests() == (hasSlack ? ["#1 SETEX b 100 1", "#2 DEL a"] : []))
    }

    @Test(
        "an EXPIRE waits for other writes only if the nodes have a slack",
        arguments: [false, true]
    )
    func timeouts(hasSlack: Bool) {
        bench.pulses[1]?.hasSlack = hasSlack
        bench.tick(ProxyLimits.awayTicks)
        _ = bench.client(sending: "HSET a b 1\r\nEXPIRE a 100\r\nHSET b b 1\r\nEXPIRE b 100\r\n")
        #expect(bench.link.requests().count == (hasSlack ? 1 : 4))
    }

    @Test("a client that stays moves to the leader of its database, between two transactions")
    func leaderOfDatabase() {
        bench.pulses[3]?.setLeaders([1, 3, 2])
        let client = bench.client(sending: "SELECT 4\r\nMULTI\r\n")
        for _ in 0..<2 { bench.link.receive("+OK\r\n") }
        bench.tick(ProxyLimits.awayTicks)
        client.receive("DISCARD\r\n")
        #expect(bench.link.node == 1 && bench.link.requests().last == "DISCARD")
        bench.link.receive("+OK\r\n")
        client.receive("GET a\r\n")
        #expect(bench.link.node == 3 && bench.link.requests() == ["SELECT 4"])
    }

    @Test("it follows a restored cluster, but not while the old one leads, and never goes back")
    func restored() {
        var ranking = NodeRanking(
            (1...2).map { .init(id: $0, host: "h", port: Int($0)) },
            cluster: "old"
        )
        func accepts(_ cluster: String, from origin: String = "", at node: UInt64) -> Bool {
            var pulse = Pulse(cluster: cluster, node: node)
            (pulse.restoredFrom, pulse.leader) = (origin, node)
            return ranking.answered(node, with: pulse) == nil
        }
        #expect(accepts("old", at: 1) && !accepts("new", from: "old", at: 2))
        ranking.lost(1, because: "is down")
        #expect(!accepts("foreign", at: 2) && !accepts("foreign", from: "other", at: 2))
        #expect(accepts("new", from: "old", at: 2))
        ranking.lost(2, because: "is down")
        #expect(!accepts("old", at: 1))
    }

    @Test("the code of an error decides whether a write goes elsewhere, and no client sees it")
    func codes() {
        let bench = ProxyBench()
        let client = bench.client(sending: "SET a 1\r\n")
        #expect(bench.link.requests() == ["#0 SET a 1"])
        bench.link.receive("-UNAVAILABLE in other words [holdfast:unknown]\r\n")
        bench.tick()
        #expect(bench.link.requests() == ["#0! SET a 1"])
        let scripts = "-UNAVAILABLE no leader; nothing was done"
        bench.link.receive(scripts + " [holdfast:decided]\r\n")
        #expect(client.text() == scripts + "\r\n")
    }

    @Test("a cluster below the floor is not ready, and the reason names the remedy")
    func belowFloor() {
        #expect(ProxyBench(level: .floor).proxy.unreadyReason == nil)
        #expect(ProxyBench(level: .first).proxy.unreadyReason?.contains("finalize") == true)
    }

    @Test("a write goes without a number after the cluster has refused one")
    func refusedNumber() {
        _ = bench.client(sending: "SET a 1\r\n")
        bench.link.receive(
            "-UNAVAILABLE the cluster cannot number this write; nothing was done\r\n"
        )
        bench.tick()
        #expect(bench.link.requests() == ["SET a 1"] && !bench.proxy.isNumbering)
    }

    @Test("a write that is sent behind EXEC is no part of the transaction")
    func afterTransaction() {
        _ = bench.client(sending: "MULTI\r\nINCR a\r\nEXEC\r\nINCR b\r\n")
        for reply in ["+OK\r\n", "+QUEUED\r\n", "*1\r\n:1\r\n"] { bench.link.receive(reply) }
        #expect(bench.link.requests() == ["MULTI", "INCR a", "#0 EXEC", "#1 INCR b"])
    }

    @Test("a node that refuses the proxy's login gets no link for each tick")
    func refusedLogin() {
        bench.proxy.login = ("web", "old")
        let client = bench.client(sending: "GET a\r\n")
        for _ in 0..<ProxyLimits.redialPauseTicks - 2 {
            bench.link.receive("-WRONGPASS invalid\r\n")
            bench.tick()
        }
        #expect(bench.links.count == 3 && client.text() == "")
        #expect(bench.proxy.unreadyReason?.contains("WRONGPASS") == true)
    }

    @Test("a client that does not read stops keeping the numbers of all others open")
    func unreadReplies() {
        let client = bench.client(sending: "GETDEL a\r\n")
        client.isWritable = false
        bench.tick(ProxyLimits.stallTicks)
        bench.link.breaks()
        client.isWritable = true
        bench.tick()
        #expect(client.text().contains("the outcome is unknown") && bench.links.count == 1)
    }

    @Test("a pipeline that makes progress sends signs of life, and outlasts any number of breaks")
    func progress() {
        let client = bench.client(sending: String(repeating: "SET a 1\r\n", count: 10))
        for _ in 0..<9 {
            _ = bench.link.requests()
            bench.tick()
            bench.link.receive("+OK\r\n")
            bench.tick()
            #expect(bench.link.text().hasSuffix("\r\n"))
            bench.link.breaks()
            bench.tick()
        }
        #expect(client.text() == String(repeating: "+OK\r\n", count: 9))
        #expect(bench.link.requests() == ["#9! SET a 1"])
    }

    @Test("a request that breaks every link of a ready cluster is repeated for about ten seconds")
    func poison() {
        let client = bench.client(sending: "GET a\r\n")
        for _ in 0..<ProxyLimits.stallTicks + 30 {
            bench.link.breaks()
            bench.tick()
        }
        #expect(client.text().contains("nothing was done") && client.delegate != nil)
        #expect(bench.links.count == ProxyLimits.setbacksMax)
    }

    @Test(
        "a write in doubt is never answered as not done, unless the log says so",
        arguments: [
            ("OOM full; nothing was done [holdfast:decided]", "-OOM full; nothing was done"),
            ("OOM full; nothing was done [holdfast:refused]", "the outcome is unknown"),
            ("ERR Protocol error: too large", "the outcome is unknown"),
            ("OVERLOADED too much; nothing was done", nil),
            ("ERR max number of clients reached", nil),
        ] as [(String, String?)]
    )
    func inDoubt(error: String, expected: String?) {
        let client = bench.client(sending: "APPEND a b\r\nDEL c\r\n")
        bench.link.breaks()
        bench.tick()
        bench.link.receive("-\(error)\r\n:1\r\n")
        guard let expected else { return #expect(client.text() == "" && bench.link.wasReset) }
        let text = client.text()
        #expect(text.contains(expected) && text.hasSuffix("\r\n:1\r\n") && bench.links.count == 2)
    }

    @Test("in an outage each request of a shared connection ends a minute after its arrival")
    func arrivals() {
        bench.pulses = [:]
        let client = bench.client()
        var answered = 0
        for tick in 0..<2 * ProxyLimits.requestTicks {
            client.receive("GET a\r\n")
            bench.tick()
            answered += client.text().utf8.count { $0 == 10 }
            #expect(answered == max(0, tick + 1 - ProxyLimits.requestTicks))
        }
    }

    @Test("many open writes stop pipelining, and an old one stops all new ones")
    func window() {
        let writes = String(repeating: "SET a 1\r\n", count: ProxyLimits.requestsMax)
        let sent = (0..<10).map { _ in
            _ = bench.client(sending: writes)
            return bench.link.requests().count
        }
        #expect(sent == Array(repeating: ProxyLimits.requestsMax, count: 8) + [1, 1])
        let client = bench.client()
        var count = sent.reduce(0, +)
        while count <= ProxyLimits.windowWrites {
            client.receive("SET b 1\r\n")
            guard bench.link.requests().count == 1 else { break }
            bench.link.receive("+OK\r\n")
            count += 1
        }
        #expect(count == ProxyLimits.windowWrites)
        bench.links[0].receive("+OK\r\n")
        bench.links[0].receive("+OK\r\n")
        bench.tick()
        #expect(bench.link.requests().count == 1)
    }

    @Test("a script's sum is sent as its text, until SCRIPT FLUSH")
    func scripts() {
        let sum = bench.proxy.reader.secrets.sum(ofScript: Array("text".utf8))
        let client = bench.client()
        let sent = ["EVAL text 0", "evalsha \(sum) 0", "SCRIPT FLUSH", "EVALSHA \(sum) 0"].map {
            client.receive($0 + "\r\n")
            defer { bench.link.receive("+OK\r\n") }
            return bench.link.requests()
        }
        #expect(sent[1] == ["#1 EVAL text 0"] && sent[3] == ["#3 EVALSHA \(sum) 0"])
    }

    @Test("a client moves again after its last subscription", arguments: ["*", ">"])
    func formerSubscriber(type: String) {
        func push(_ word: String, _ last: String) -> String {
            "\(type)3\r\n$\(word.count)\r\n\(word)\r\n$1\r\na\r\n\(last)\r\n"
        }
        let client = bench.client(sending: type == ">" ? "HELLO 3\r\n" : "PING\r\n")
        client.receive("SUBSCRIBE a b\r\nPSUBSCRIBE a\r\nUNSUBSCRIBE\r\nPUNSUBSCRIBE\r\nGET a\r\n")
        let replies = [
            "+OK\r\n", push("subscribe", ":1"), push("message", "$2\r\n:0"),
            push("subscribe", ":2"),
            push("psubscribe", ":3"), push("unsubscribe", ":2"), push("unsubscribe", ":1"),
            push("message", "$0\r\n"), push("punsubscribe", ":0"),
        ]
        for reply in replies {
            #expect(!bench.link.requests().contains("GET a"))
            bench.link.receive(reply)
        }
        #expect(client.text() == replies.joined() && bench.link.requests() == ["GET a"])
        bench.link.breaks()
        bench.tick()
        #expect(client.delegate != nil && bench.links.count == 2)
    }

    @Test(
        "a client that reads only after its whole pipeline is read on, or closed",
        arguments: [true, false]
    )
    func longPipeline(fits: Bool) {
        let client = bench.client(sending: String(repeating: "GET a\r\n", count: 1_000))
        client.isWritable = false
        bench.tick(2)
        #expect(client.isReading)
        if !fits { bench.proxy.memory.clientBytes += ProxyLimits.heldBytesMax }
        bench.tick(ProxyLimits.stallTicks)
        #expect(client.wasReset != fits)
    }

    @Test("a node that takes no new link makes the proxy unready")
    func refusedLink() {
        let client = TestSocket()
        client.delegate = bench.proxy.accept(client)
        client.receive("GET a\r\n")
        bench.links[0].breaks()
        #expect(bench.proxy.nodes.map(\.problem) == ["is broken", nil, nil])
    }

    @Test("a paused proxy sends no write whose client has gone", arguments: [true, false])
    func pause(hasGone: Bool) {
        bench.milliseconds += 5_000
        let client = bench.client(sending: "SET a 1\r\n")
        #expect(bench.link.requests() == [])
        if hasGone { client.delegate?.inputEnded() }
        bench.tick(2)
        #expect(bench.link.requests() == (hasGone ? [] : ["#0 SET a 1"]))
        // It may still give up while the write waits at the node.
        client.delegate?.inputEnded()
        #expect(bench.link.wasReset != hasGone)
        #expect(client.text().contains(hasGone ? "nothing was done" : "the outcome is unknown"))
    }

    @Test("after a pause, the proxy first gives no sign of life for a write in flight")
    func signs() {
        _ = bench.client(sending: "SET a 1\r\n")
        bench.tick(2)
        #expect(bench.link.text().hasSuffix("1\r\n\r\n"))
        bench.milliseconds += 5_000
        bench.tick(4)
        #expect(bench.link.text() == "")
        bench.tick(4)
        #expect(bench.link.text().hasPrefix("\r\n"))
    }

    @Test("a silent node is left only while another answers")
    func silence() {
        let all = bench.pulses
        _ = bench.client(sending: "GET a\r\n")
        bench.pulses = [:]
        bench.tick(30)
        #expect(bench.links.count == 1)
        bench.pulses[2] = all[2]
        bench.tick(2)
        #expect(bench.link.node == 2 && bench.link.requests() == ["GET a"])
    }

    @Test("a node is left if it is not ready, or a majority has a newer leader", arguments: 0..<3)
    func standing(change: Int) {
        _ = bench.client(sending: "GET a\r\n")
        if change == 0 { bench.pulses[1]?.isReady = false }
        if change > 0 { bench.pulses[2]?.term = 2 }
        if change == 1 { bench.pulses[3]?.term = 2 }
        bench.tick(6)
        #expect((bench.link.node == 1) == (change == 2))
    }

    @Test("the proxy follows the members, and uses no node of another cluster")
    func members() {
        bench.pulses[1]?.members = [2, 3, 4].map { .init(id: $0, host: "node", port: 1) }
        bench.pulses[3]?.cluster = "other"
        bench.pulses[4] = bench.pulses[2]
        bench.pulses[4]?.node = 4
        bench.tick(2 * ProxyLimits.pulseTicks)
        #expect(bench.proxy.nodes.filter { $0.problem == nil }.map(\.id) == [2, 4])
    }

    @Test(
        "a new link gets the setup, and a lost WATCH fails only an unsent EXEC",
        arguments: [true, false]
    )
    func setup(isSent: Bool) {
        let lines = ["AUTH u p", "SELECT 2", "WATCH a", "MULTI", "INCR a"]
        let client = bench.client()
        for line in lines + ["EXEC"].prefix(isSent ? 1 : 0) {
            client.receive(line + "\r\n")
            if line != "EXEC" { bench.link.receive("+OK\r\n") }
        }
        _ = client.text()
        bench.link.breaks()
        bench.tick()
        guard isSent else {
            client.receive("EXEC\r\n")
            return #expect(client.text() == "*-1\r\n")
        }
        #expect(bench.link.requests() == lines)
        bench.link.receive(String(repeating: "+OK\r\n", count: lines.count))
        #expect(bench.link.requests() == ["#0! EXEC"] && client.text() == "")
    }

    @Test("without nodes a request fails in time, and nothing runs outside its transaction")
    func outage() {
        let client = bench.client(sending: "MULTI\r\n")
        bench.tick(ProxyLimits.requestTicks)
        client.receive("SET a 1\r\n")
        #expect(client.text() == "")
        bench.tick()
        #expect(client.text().hasPrefix("-UNAVAILABLE") && client.delegate == nil)
        #expect(bench.links.flatMap { $0.requests() }.allSatisfy { $0 == "MULTI" })
    }

    @Test("a timeout of 55 seconds comes after the end of a HELLO, and before any other error")
    func helloInOutage() {
        let clients = ["HELLO 3\r\n", "GET a\r\n"].map(bench.client(sending:))
        bench.tick(55_000 / ProxyLimits.tickMilliseconds)
        #expect(clients[0].text().hasPrefix("-UNAVAILABLE") && clients[0].delegate == nil)
        #expect(clients[1].text() == "" && clients[1].delegate != nil)
    }

    @Test("clients share few links, and never get another's login")
    func sharing() {
        let bench = ProxyBench(links: 1)
        let (first, second) = (
            bench.client(sending: "AUTH a p\r\n"), bench.client(sending: "GET b\r\n")
        )
        #expect(bench.link.requests() == ["AUTH a p"])
        bench.link.receive("+OK\r\n")
        #expect(bench.link.requests() == ["RESET"])
        bench.link.receive("+RESET\r\n")
        #expect(bench.link.requests() == ["GET b"])
        // The second client's request stalls, so the first gets a link of its own.
        first.receive("GET a\r\n")
        bench.tick(ProxyLimits.patienceTicks)
        #expect(bench.links.count == 2 && bench.link.requests() == ["AUTH a p"])
        #expect(first.text() == "+OK\r\n" && second.text() == "")
    }

    @Test("a client that floods or does not read is not read, and one beyond the limit is refused")
    func bounds() {
        let client = bench.client(sending: String(repeating: "GET a\r\n", count: 1_000))
        #expect(bench.link.requests().count == ProxyLimits.requestsMax && !client.isReading)
        client.isWritable = false
        bench.link.receive("$-1\r\n")
        #expect(bench.link.requests() == [] && !bench.link.isReading)
        let others = (0..<100).map { _ in bench.client() }
        #expect(
            others.map { $0.text() }.filter { !$0.isEmpty } == [
                "-ERR max number of clients reached\r\n"
            ]
        )
    }

    @Test("when memory is short, large requests take turns, and one that stalls is closed")
    func memory() {
        let start =
            "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$100000\r\n" + String(repeating: "x", count: 50_000)
        bench.proxy.memory.clientBytes += ProxyLimits.heldBytesMax
        let clients = [start, start, "GET a\r\n"].map(bench.client)
        #expect(clients.map(\.isReading) == [true, false, true])
        bench.tick(ProxyLimits.stallTicks + 2)
        #expect(clients[0].delegate == nil && clients[1].isReading)
    }

    @Test("a client is closed with its link if it has a part of a reply, or is a subscriber")
    func visibleBreaks() {
        let size = ProxyLimits.replyBytesMax
        let replies = [
            "GET a": "$\(2 * size)\r\n" + String(repeating: "x", count: size),
            "SUBSCRIBE a": "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n",
        ]
        for (request, reply) in replies {
            let client = bench.client(sending: request + "\r\n")
            bench.link.receive(reply)
            #expect(client.text() == reply)
            bench.link.breaks()
            #expect(client.delegate == nil)
        }
    }
}
