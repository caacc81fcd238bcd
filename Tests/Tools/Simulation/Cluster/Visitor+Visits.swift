// What clients send, and the replies that they expect. `ListHistory` checks those about lists.

import Commands
import HoldfastWire
import Requests

extension Visitor {
    func visit() {
        guard !isPhone else { return logIn() }
        if usesProxy, cluster.hasManyScripts, !cluster.random.oneIn(4) { return meetForScripts() }
        let list = cluster.random.below(ListHistory.keys.count)
        switch cluster.random.below(port == .standalone ? 15 : 10) {
        case 0: if port == .standalone, list == 0 { countKeys() } else { expireAndDelete() }
        case 1, 2: transact(on: list)
        case 3: logOutOrSaveLate()
        case 4 where port == .standalone:
            if list == 0 { savePages() } else { saveAgain("again:\(number):\(cluster.now)") }
        case 5...6 where usesProxy: meetForScripts()
        case 10...12: attachOrLogOutEverywhere()
        case 13, 14: reuseIDOrSaveLate()
        default: mix(on: list)
        }
    }

    func later(_ next: @escaping () -> Void) {
        let isHealing = !cluster.hasFaults && !cluster.isHealed
        cluster.after(
            isHealing
                ? Cluster.healedAt - cluster.now : cluster.milliseconds(1...(isPhone ? 400 : 600)),
            next
        )
    }

    // MARK: Lists

    private func attempt(on list: Int) -> Int {
        cluster.history.attempts.append(
            .init(list: list, client: number, connection: connectionCount, sent: cluster.now)
        )
        return cluster.history.attempts.count - 1
    }

    private func get(_ list: Int) -> Line { ("GET \(ListHistory.keys[list])", [attempt(on: list)]) }

    private func append(to list: Int) -> Line {
        let attempt = attempt(on: list)
        return ("APPEND \(ListHistory.keys[list]) \(ListHistory.mark(of: attempt))", [attempt])
    }

    private func mix(on list: Int) {
        var lines: [Line] = []
        for _ in 0...cluster.random.below(6) {
            switch cluster.random.below(port == .cluster ? 7 : 10) {
            case 0...4: lines.append(append(to: list))
            case 5, 6: lines.append(get(list))
            case 7: lines.append(append(to: 1 - list))
            case 8: lines.append(("MGET {a} {b}", [attempt(on: 0), attempt(on: 1)]))
            default:
                let write = append(to: list)
                let channel = cluster.random.pick(ListHistory.keys)
                lines += [
                    write, ("PUBLISH \(channel) \(ListHistory.mark(of: write.attempts[0]))", []),
                ]
            }
        }
        send(lines) { self.save(to: list, times: $0.count < lines.count ? 2 : 0) }
    }

    /// Writes until so many writes are acknowledged: the repeat of a save, and the logout.
    private func save(to list: Int, times: Int) {
        guard times > 0 else { return later(visit) }
        cluster.after(cluster.milliseconds(1...40)) { [self] in
            send([append(to: list)]) { replies in
                self.save(to: list, times: times - replies.count { $0.asError == nil })
            }
        }
    }

    /// Clients begin at the same times, so that their scripts build on each other.
    private func meetForScripts() {
        cluster.after(Time.second / 2 - cluster.now % (Time.second / 2)) { [self] in
            runScripts(cluster.hasManyScripts ? 8 : 3, on: Int(cluster.now / Time.second) % 2)
        }
    }

    /// Runs scripts as client libraries do: with their text only after NOSCRIPT.
    private func runScripts(_ count: Int, on list: Int, command: String = "EVALSHA") {
        guard count > 0, cluster.hasFaults || cluster.isHealed else { return later(visit) }
        let attempt = attempt(on: list)
        // Each version is new to the other nodes.
        let script = "script\(cluster.now / Time.second / 2)"
        let mark = cluster.random.oneIn(4) ? "" : " \(ListHistory.mark(of: attempt))"
        send([("\(command) \(script) 1 \(ListHistory.keys[list])\(mark)", [attempt])]) {
            [self] replies in
            guard let reply = replies.first else { return save(to: list, times: 2) }
            guard reply.asError != .noScript else {
                return runScripts(count, on: list, command: "EVAL")
            }
            cluster.counts[.scripts] += 1
            guard mark.isEmpty else { return runScripts(count - 1, on: list) }
            // What a script has read must be committed.
            send([get(list)]) { _ in self.runScripts(count - 1, on: list) }
        }
    }

    private func transact(on list: Int) {
        let isWatched = cluster.random.oneIn(2)
        var lines: [Line] = isWatched ? [("WATCH \(ListHistory.keys[list])", []), get(list)] : []
        let queued = [append(to: list), append(to: list)]
        lines.append(("MULTI", []))
        lines += queued.map { ($0.text, []) }
        lines.append(("EXEC", queued.flatMap(\.attempts)))
        let exec = lines.count - 1
        if usesProxy { lines.append(append(to: 1 - list)) }
        send(lines) { [self] replies in
            guard replies.count > exec else { return save(to: list, times: 2) }
            let reply = replies[exec]
            later(visit)
            guard case .array(let lengths) = reply, case .integer(let first)? = lengths.first else {
                return expect(isWatched || reply != .null, "EXEC without WATCH", reply)
            }
            cluster.counts[.transactions] += 1
            expect(lengths.last == .number(Int(first) + ListHistory.markBytes), "EXEC", reply)
            guard isWatched, case .bulk(let seen) = replies[1] else { return }
            expect(
                first == seen.count + ListHistory.markBytes,
                "EXEC after a watched change",
                reply
            )
        }
    }

    // MARK: Keys of one visit

    /// A count that meets a change of leader is repeated, as any other read is.
    private func countKeys() {
        let keys = ListHistory.keys.map { "\($0)\(number):\(cluster.now)" }
        send((keys.map { "SET \($0) 1 EX 50" } + ["DBSIZE"]).map { ($0, []) }) { [self] replies in
            later(visit)
            guard replies.count > keys.count, let reply = replies.last else { return }
            guard case .integer(let count) = reply else {
                return expect(reply.asError?.text.contains("try again") == false, "DBSIZE", reply)
            }
            expect(count >= replies.count { $0 == .ok }, "DBSIZE", reply)
        }
    }

    private func expireAndDelete() {
        let one = "{a}\(number):\(cluster.now)"
        let other = port == .cluster ? "\(one)+" : "{b}\(one)"
        let timeout: Int64 = 100_000
        let sent = cluster.now
        let script: [(text: String, reply: RESPValue?)] = [
            ("SET \(one) 1 EX 50", .ok), ("SET \(other) 2", .ok),
            ("PEXPIRE \(one) \(timeout)", .integer(1)), ("PTTL \(one)", nil),
            ("PEXPIRE \(one) \(timeout)", .integer(1)), ("DEL \(one) \(other)", .integer(2)),
            ("MGET \(one) \(other)", .array([.null, .null])),
        ]
        send(script.map { ($0.text, []) }) { [self] replies in
            later(visit)
            let done = replies.prefix { $0.asError == nil }
            for (line, reply) in zip(script, done) {
                if line.reply == nil, case .integer(let left) = reply {
                    expect(
                        left >= timeout - Int64((cluster.now - sent) / Time.millisecond),
                        line.text,
                        reply
                    )
                } else {
                    expect(reply == line.reply, line.text, reply)
                }
            }
            if done.count == 5, replies[5...].first?.asError?.effect == .notDone,
                case .array(let values)? = replies.last
            {
                expect(!values.contains(.null), "MGET after a DEL that did nothing", .array(values))
            }
        }
    }

    // MARK: Phones

    private struct Login {
        var subject: String
        var id = ""
        var token = ""
    }

    /// Sends one command. `completion` gets `nil` for an error, or if there is no reply.
    private func call(_ text: String, _ completion: @escaping (RESPValue?) -> Void) {
        send([(text, [])]) { replies in
            self.later { completion(replies.first { $0.asError == nil }) }
        }
    }

    private func logIn() {
        let login = Login(subject: "\(number):\(cluster.now)")
        // This policy ends the session after a theft.
        call("SESSION CREATE \(login.subject) POLICY phones:true REFRESH") { [self] reply in
            if let reply { store(reply, in: login) } else { logOut(login) }
        }
    }

    private func store(_ reply: RESPValue, in login: Login) {
        guard let id = reply["id"], let token = reply["refresh-token"] else {
            return lose(login, reply)
        }
        let login = Login(subject: login.subject, id: id, token: token)
        call("SESSION VALIDATE \(id)") { [self] reply in
            // An id lives for a shorter time than a fault lasts.
            if let reply, !["valid", "expired"].contains(reply["status"]) {
                return lose(login, reply)
            }
            if cluster.random.oneIn(8) { logOut(login) } else { refresh(login) }
        }
    }

    private func refresh(_ login: Login) {
        call("SESSION REFRESH \(login.token)") { [self] reply in
            // Some replies do not reach the phone.
            guard let reply, !cluster.random.oneIn(6) else { return refresh(login) }
            store(reply, in: login)
        }
    }

    /// Fails, unless the network has delayed a refresh that a node had already confirmed.
    private func lose(_ login: Login, _ reply: RESPValue) {
        let handle = login.id.prefix { $0 != "." }
        let isExcused = cluster.history.delayed.contains {
            $0.contains("CONFIRMED") && $0.contains(handle)
        }
        expect(isExcused, "the session of an honest phone", reply)
        logIn()
    }

    private func logOut(_ login: Login) {
        checkSocket(of: login) { [self] entry in
            if entry == .null { return lose(login, .null) }
            call("SESSION REVOKEALL \(login.subject)") { [self] reply in
                guard let reply else { return logIn() }
                expect([.integer(0), .integer(1)].contains(reply), "one login's logout", reply)
                checkSocket(of: login) { [self] entry in
                    if let entry { expect(entry == .null, "a socket after its logout", entry) }
                    logIn()
                }
            }
        }
    }

    /// `completion` gets the session's entry; `nil` if the cluster could not be asked.
    private func checkSocket(of login: Login, _ completion: @escaping (RESPValue?) -> Void) {
        guard !login.id.isEmpty else { return completion(nil) }
        call("SESSION ALIVE \(login.id.prefix { $0 != "." })") { reply in
            guard case .array(let entries)? = reply else { return completion(nil) }
            completion(entries.first { $0.asError == nil })
        }
    }
}
