// Acts as a middleware whose keys have no rule. After an acknowledged REVOKEALL, no key that was
// attached before it may exist or come back, whatever was in flight. Where PHP reuses an id, the
// new session must get its saves, and no late one.

import HoldfastWire

/// A key whose ATTACH was acknowledged. Its login may continue with a save and a rename.
final class OwnedKey {
    let subject: String
    let name: String
    var isRenamed = false

    init(_ name: String, of subject: String) { (self.name, self.subject) = (name, subject) }
}

extension Visitor {
    /// Sends lines without attempts, and continues unless one of them has failed.
    private func run(_ lines: [String], _ next: @escaping ([RESPValue]) -> Void) {
        send(lines.map { ($0, []) }) { [self] replies in
            replies.count { $0.asError == nil } == lines.count ? next(replies) : later(visit)
        }
    }

    func attachOrLogOutEverywhere() {
        let subject = cluster.random.pick(["ann", "bob"])
        guard cluster.random.oneIn(3) else { return logIn(as: subject) }
        let keys = cluster.owned.filter { $0.subject == subject }.suffix(4)
        run(["SESSION REVOKEALL \(subject)"]) { [self] _ in
            guard !keys.isEmpty else { return later(visit) }
            let saves = keys.map { "SET \($0.name)\($0.isRenamed ? "+" : "") late" }
            let names = keys.map { "\($0.name) \($0.name)+" }.joined(separator: " ")
            run(saves + ["EXISTS \(names)"]) { [self] replies in
                cluster.counts[.endedOwners] += 1
                expect(replies.last == .integer(0), "keys after REVOKEALL", .array(replies))
                later(visit)
            }
        }
    }

    private func logIn(as subject: String) {
        let key = OwnedKey("{\(number):\(cluster.now)}", of: subject)
        let save = "SET \(key.name) 1"
        run((cluster.random.oneIn(3) ? [save] : []) + ["SESSION ATTACH \(key.name) \(subject)"]) {
            [self] _ in
            cluster.owned.append(key)
            later { [self] in
                // In a transaction, the error for a key that is gone is no error of the request.
                let rename = ["MULTI", "RENAME \(key.name) \(key.name)+", "EXEC"]
                run([save] + (cluster.random.oneIn(2) ? rename : [])) { [self] replies in
                    key.isRenamed = replies.last == .array([.ok])
                    later(visit)
                }
            }
        }
    }

    func reuseIDOrSaveLate() {
        let (old, new) = (#"user|s:3:"ann";"#, "form|i:1;")
        if let key = cluster.reused.last(where: { $0.visitor != number })?.key,
            cluster.random.oneIn(2)
        {
            // A GET would show the mark to this connection.
            return run(["SETEX \(key) 50 \(old)", "STRLEN \(key)"]) { [self] replies in
                expect(replies.last != .number(old.count), "a late save of PHP", .array(replies))
                later(visit)
            }
        }
        let key = "PHPREDIS_SESSION:0123456789abcdefghij-\(number)-\(cluster.now)"
        run(["SETEX \(key) 50 \(old)", "DEL \(key)"]) { [self] _ in
            cluster.reused.append((key, number))
            let connection = connectionCount
            run([cluster.random.pick(["GET \(key)", "GETEX \(key) EX 50"])]) { [self] replies in
                expect(replies == [.null], "a read after the logout", .array(replies))
                // Meanwhile a proxy may give the client another link.
                later { [self] in
                    guard connection == connectionCount else { return visit() }
                    run(["SETEX \(key) 50 \(new)", "GET \(key)"]) { [self] replies in
                        cluster.counts[.reusedIDs] += 1
                        expect(replies.last == .text(new), "a login form", .array(replies))
                        later(visit)
                    }
                }
            }
        }
    }
}
