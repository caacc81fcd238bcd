// Acts as a middleware whose keys have a rule. After an acknowledged logout, no save of any client
// may bring the session back: a run is shorter than a mark lives.

import HoldfastWire

extension Visitor {
    static let sessionPrefix = "sess:"

    func logOutOrSaveLate() {
        guard cluster.loggedOut.isEmpty || cluster.random.oneIn(3) else {
            return saveLate(cluster.random.pick(cluster.loggedOut))
        }
        let key = "\(Self.sessionPrefix){\(number):\(cluster.now)}"
        let logout = cluster.random.pick(["DEL \(key)", "RENAMENX \(key) \(key)+"])
        // The lock is taken again after its release, under the same prefix.
        let lock = ["SETNX \(key)! 1", "DEL \(key)!", "SETNX \(key)! 1", "EXISTS \(key)!"]
        let login = cluster.random.pick(["HSET \(key) user 1", "SETNX \(key) \(Self.page(97))"])
        send(([login] + lock).map { ($0, []) }) { [self] replies in
            let done = replies.prefix { $0.asError == nil }
            expect(done.allSatisfy { $0 == .integer(1) }, "a login with a lock", .array(replies))
            guard !done.isEmpty else { return later(visit) }
            send([(logout, []), ("SET \(key) \(Self.page(98))", [])]) { [self] replies in
                expect(
                    replies.last?.asError?.text.hasPrefix("ERR an") != true,
                    "a late save",
                    .array(replies)
                )
                if replies.first == .integer(1) { cluster.loggedOut.append(key) }
                later(visit)
            }
        }
    }

    /// Returns a large value in which a mixture of two saves would show.
    private static func page(_ mark: UInt8) -> String {
        let (letter, filler) = (String(UnicodeScalar(mark)), String(repeating: "x", count: 300))
        return filler + letter + filler.prefix(Int(mark)) + letter + filler
    }

    /// Saves a key that all visitors share, beside all that can take its value away.
    func savePages() {
        let writes = (0..<3).map { _ in
            let page = Self.page(cluster.random.pick([97, 98, 99]))
            return cluster.random.oneIn(5)
                ? cluster.random.pick(["FLUSHDB", "DEL page", "UNLINK old page"])
                : "SET page \(page) GET PX \(cluster.random.pick([5, 50, 50_000]))"
        }
        send((["SELECT 7"] + writes + ["SELECT 0"]).map { ($0, []) }) { [self] replies in
            later(visit)
            for (write, reply) in zip(writes, replies.dropFirst()) where write.hasPrefix("SET") {
                expect(reply.asError?.text.hasPrefix("ERR") != true, "a save", reply)
                guard case .bulk(let old) = reply else { continue }
                expect(
                    [97, 98, 99].contains { old.elementsEqual(Self.page($0).utf8) },
                    "a page",
                    reply
                )
            }
        }
    }

    /// Saves two values in turns, each alone, so that a node may take a save for a read. One that
    /// has not applied the last save yet still has the other value.
    func saveAgain(_ key: String, _ values: ArraySlice<Int> = [1, 1, 1, 2, 1]) {
        guard let value = values.first else {
            return send([("GETDEL \(key)", [])]) { [self] replies in
                later(visit)
                guard let reply = replies.first, reply.asError == nil else { return }
                cluster.counts[.repeatedSaves] += 1
                expect(reply == .text("1"), "the value of the last save", reply)
            }
        }
        send([("SET \(key) \(value) EX 600", [])]) { [self] replies in
            if replies == [.ok] { saveAgain(key, values.dropFirst()) } else { later(visit) }
        }
    }

    private func saveLate(_ key: String) {
        let save = cluster.random.pick([
            ["SET \(key) 1 EX 50"], ["MULTI", "DEL \(key)", "HSET \(key) user 1", "EXEC"],
        ])
        send((save + ["EXISTS \(key)"]).map { ($0, []) }) { [self] replies in
            later(visit)
            guard replies.count > save.count, case .integer(let count)? = replies.last else {
                return
            }
            cluster.counts[.lateSaves] += 1
            expect(count == 0, "a session that was saved after its logout", .array(replies))
        }
    }
}
