// One subject with browsers, phones and child sessions. After each request, its list must be what
// the rules for parents, devices and limits leave. An unknown outcome begins a new subject.

import HoldfastWire

final class Household {
    private final class Session {
        var (id, oldID) = ("", String?.none)
        var token: String?
        var device: Int?
        var parent: Session?
        var isUsed = false
        var handle: String { String(id.prefix { $0 != "." }) }
    }

    private static let limit = 3

    private let visitor: Visitor
    private var cluster: Cluster { visitor.cluster }
    private var subject = ""
    private var sessions: [Session] = []
    private var endedIDs: [String] = []
    /// Whether a login has evicted one of the sessions without a parent.
    private var hasEvicted = false

    init(_ visitor: Visitor) { self.visitor = visitor }

    func begin() {
        (subject, sessions, endedIDs, hasEvicted) = ("house\(cluster.now)", [], [], false)
        step()
    }

    private func step() {
        guard !sessions.isEmpty else { return logIn() }
        let session = cluster.random.pick(sessions)
        switch cluster.random.weighted([24, 24, 24, 14, 3, 2, 1, 1]) {
        case 0: logIn()
        case 1: addChild(to: session)
        case 2: session.token == nil ? rotate(session) : refresh(session)
        case 3:
            call("VALIDATE \(session.id)") { [self] reply in
                expect(reply["status"] == "valid", "loses a session")
                use(session)
            }
        case 4:
            call("REVOKE \(session.id)") { [self] _ in
                let unused = rivals(before: session).filter { !$0.isUsed }
                end { other in other === session || unused.contains { $0 === other } }
            }
        case 5:
            call("REVOKEALL \(subject) EXCEPT \(session.id)") { [self] _ in
                end { $0 !== session && $0 !== session.parent }
            }
        case 6: call("FORGET \(subject)") { [self] _ in end { _ in true } }
        default: session.token == nil ? expire(session) : step()
        }
    }

    private func logIn() {
        guard sessions.count < 15 else { return step() }
        let device = cluster.random.oneIn(3) ? nil : cluster.random.below(2)
        let options = device.map { " REFRESH DEVICE-ID \($0)" } ?? ""
        call("CREATE \(subject) MAX \(Self.limit) EVICT\(options)") { [self] reply in
            let roots = sessions.filter { $0.parent == nil }
            let devices = Set(roots.compactMap(\.device)).subtracting([device ?? -1])
            hasEvicted = roots.count(where: { $0.device == nil }) + devices.count == Self.limit
            add(reply).device = device
        }
    }

    private func addChild(to parent: Session) {
        guard parent.parent == nil, sessions.count < 10 else { return step() }
        call("CREATE \(subject) PARENT \(parent.oldID ?? parent.id)") { [self] in
            add($0).parent = parent
        }
    }

    private func rotate(_ session: Session) {
        let options = cluster.random.pick(["GRACE 600", "GRACE UNTIL-USED", "GRACE 0", "AAL 2"])
        let excludesCopies = options == "GRACE 0" || options == "AAL 2"
        // As from a tab that has missed the last rotation.
        let id = excludesCopies ? session.oldID ?? session.id : session.id
        call("ROTATE \(id) \(options)") { [self] reply in
            if excludesCopies {
                end { $0.parent === session }
                endedIDs += [session.id, id]
            }
            (session.oldID, session.id) = (excludesCopies ? nil : session.id, reply["id"] ?? "")
        }
    }

    private func refresh(_ session: Session) {
        let isLogin = cluster.random.oneIn(6)
        call("REFRESH \(session.token ?? "")" + (isLogin ? " AAL 2" : "")) { [self] reply in
            (session.id, session.token) = (reply["id"] ?? "", reply["refresh-token"])
            use(session)
            if isLogin { end { $0.parent === session } }
        }
    }

    private func expire(_ session: Session) {
        call("RENEW \(session.id) TTL 1", pause: 1_010) { [self] _ in end { $0 === session } }
    }

    // MARK: The rules

    private func add(_ reply: RESPValue) -> Session {
        let session = Session()
        (session.id, session.token) = (reply["id"] ?? "", reply["refresh-token"])
        sessions.append(session)
        return session
    }

    private func use(_ session: Session) {
        guard !session.isUsed, session.device != nil else { return }
        session.isUsed = true
        let earlier = rivals(before: session)
        end { other in earlier.contains { $0 === other } }
    }

    private func rivals(before session: Session) -> [Session] {
        sessions.prefix { $0 !== session }.filter {
            $0.device != nil && $0.device == session.device
        }
    }

    /// A list has only the last of a device's unused logins.
    private func isListed(_ session: Session) -> Bool {
        session.isUsed || session.device == nil
            || sessions.last { $0.device == session.device } === session
    }

    private func end(where isEnded: (Session) -> Bool) {
        let ended = sessions.filter { isEnded($0) || $0.parent.map(isEnded) == true }
        endedIDs += ended.map(\.id)
        sessions.removeAll { session in ended.contains { $0 === session } }
    }

    /// Validates first: that brings the group's time, by which a list goes, up to date.
    private func check(lag: Int) {
        guard let id = endedIDs.popLast() else { return checkList() }
        send("VALIDATE \(id) NOTOUCH") { [self] reply in
            // A group's clock that has fallen behind delays an expiry.
            guard cluster.clockLag == lag else { return begin() }
            expect(reply["status"] != "valid", "accepts an ended id")
            checkList()
        }
    }

    private func checkList() {
        send("LIST \(subject)") { [self] reply in
            guard case .array(let entries) = reply else { return expect(false, "has no list") }
            let listed = entries.compactMap { $0["handle"] }
            if hasEvicted {
                let lost = sessions.dropLast().first {
                    $0.parent == nil && isListed($0) && !listed.contains($0.handle)
                }
                expect(lost != nil, "exceeds its limit")
                end { $0 === lost || $0.device != nil && $0.device == lost?.device }
                hasEvicted = false
            }
            let expected = sessions.filter(isListed).map(\.handle).sorted()
            expect(listed.sorted() == expected, "lists \(listed.sorted()) instead of \(expected)")
            cluster.counts[.judgedHouseholds] += 1
            step()
        }
    }

    // MARK: Requests

    /// Sends a write, applies its rules, and checks the result after `pause` milliseconds.
    private func call(_ text: String, pause: Int = 0, _ rules: @escaping (RESPValue) -> Void) {
        send(text) { [self] reply in
            rules(reply)
            let lag = cluster.clockLag
            let wait = pause == 0 ? 1 : UInt64(pause + lag)
            cluster.after(cluster.milliseconds(wait...wait + 5)) { self.check(lag: lag) }
        }
    }

    private func send(_ text: String, _ completion: @escaping (RESPValue) -> Void) {
        visitor.send([("SESSION \(text)", [])]) { [self] replies in
            guard let reply = replies.first, reply.asError == nil else {
                return cluster.after(cluster.milliseconds(1...50), begin)
            }
            completion(reply)
        }
    }

    private func expect(_ isRight: Bool, _ problem: @autoclosure () -> String) {
        if !isRight { cluster.fail("\(subject) \(problem())") }
    }
}
