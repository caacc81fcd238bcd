// Uses one session after the other, with pauses of any length, and judges each reply by true time:
//
//     the idle deadline is   at least the idle timeout after the last acknowledged use was sent
//                            at most that and the granularity after the last use was answered
//                            never earlier than in a previous reply

import Commands
import HoldfastWire
import Keyspace
import ProxyCore
import Replica
import StateMachine

final class IdleUser {
    /// It raises the granularity from 125 ms to its limit, a quarter of the idle timeout.
    static let policy = {
        var policy = SessionPolicy(name: ArraySlice("lazy".utf8), revision: 1)
        policy.touchSeconds = 1
        return policy
    }()

    // All times are milliseconds.
    private static let idle = 2_000
    /// For a group's clock that catches up.
    private static let slack = 5

    private let visitor: Visitor
    private var cluster: Cluster { visitor.cluster }
    private var now: Int { Int(NodeClock.correctTime(at: cluster.now).millisecondsSince1970) }
    private var (id, granularity) = ("", 0)
    private var (earliest, latest, lastDeadline) = (0, 0, 0)

    init(_ visitor: Visitor) { self.visitor = visitor }

    func logIn() {
        let (sent, isLazy) = (now, cluster.random.oneIn(2))
        call("CREATE idle\(sent) IDLE 2" + (isLazy ? " POLICY lazy" : "")) { [self] reply in
            guard let id = reply?["id"] else { return later(logIn) }
            (self.id, granularity, lastDeadline) = (id, Self.idle / (isLazy ? 4 : 16), 0)
            (earliest, latest) = (sent + Self.idle, now + Self.idle + granularity)
            later(use)
        }
    }

    /// How many requests the nodes and the proxies have sent again.
    private var repeats: Int {
        cluster.proxies.reduce(Int(cluster.counts[.lostForwards])) {
            $0 + ($1.core?.counts.repeats ?? 0)
        }
    }

    private func use() { validate(isUse: true) }

    private func validate(isUse: Bool) {
        let (sent, repeats) = (now, repeats)
        call("VALIDATE \(id)" + (isUse ? "" : " NOTOUCH")) { [self] reply in
            // A use without a reply may still run at any time.
            guard let reply else { return later(isUse ? logIn : use) }
            guard reply["status"] == "valid", case .map(let pairs) = reply,
                case .integer(let time)? = pairs.first(where: { $0.hasKey("idle-expires-at") })?
                    .value
            else {
                expect(now + Self.slack >= max(earliest, lastDeadline), "has ended early")
                return later(logIn)
            }
            expect(sent <= latest + cluster.clockLag + Self.slack, "is still valid")
            if isUse { (earliest, latest) = (sent + Self.idle, now + Self.idle + granularity) }
            let deadline = Int(time)
            // It is in the group's time.
            let lag = cluster.clockLag + Self.slack
            expect(deadline + lag >= earliest, "ends \(earliest - deadline) ms early")
            expect(deadline <= latest + Self.slack, "ends \(deadline - latest) ms late")
            expect(deadline >= lastDeadline, "loses \(lastDeadline - deadline) ms")
            lastDeadline = deadline
            cluster.counts[.judgedDeadlines] += 1
            // So may the first copy of a repeated one.
            if isUse, self.repeats != repeats { return later(logIn) }
            // A batch shows only if no use follows for a while.
            let staysSame = !cluster.random.oneIn(isUse ? 4 : 8)
            later { self.validate(isUse: isUse == staysSame) }
        }
    }

    private func call(_ text: String, _ completion: @escaping (RESPValue?) -> Void) {
        visitor.send([("SESSION \(text)", [])]) { completion($0.first { $0.asError == nil }) }
    }

    private func later(_ work: @escaping () -> Void) {
        let longest: UInt64 = cluster.random.oneIn(30) ? 2_600 : UInt64(granularity) + 20
        cluster.after(cluster.milliseconds(1...longest), work)
    }

    private func expect(_ isRight: Bool, _ problem: @autoclosure () -> String) {
        if !isRight { cluster.fail("an idle session \(problem())") }
    }
}
