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
        send((["HSET \(key) user 1"] + lock).map { ($0, []) }) { [self] replies in
            let done = replies.prefix { $0.asError == nil }
            expect(done.allSatisfy { $0 == .integer(1) }, "a login with a lock", .array(replies))
            guard !done.isEmpty else { return later(visit) }
            send([(logout, [])]) { [self] replies in
                if replies == [.integer(1)] { cluster.loggedOut.append(key) }
                later(visit)
            }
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
