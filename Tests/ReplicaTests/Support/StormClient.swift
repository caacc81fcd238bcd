// The clients of a storm: their requests, the answers, and the results that follow from them. Every
// write is sent once and has a name of its own, so the final state shows the result of each.

import Keyspace
import RaftCore
import Replica
import StateMachine
import TestKit

/// The clients of a `Group`, and what they know.
struct StormClient {
    enum Operation {
        case create(Int)
        case revoke(Int)
        case store(String)
        case validate(Int)
        case look(String)
    }

    /// The known result of a write.
    enum Fate {
        /// Requested, but no answer contains the result.
        case open
        case done
        /// The answer was that nothing was done.
        case not
    }

    struct Session {
        var created: Fate = .open
        /// `nil` if no logout was requested.
        var revoked: Fate?
        /// Known if the result of the creation is.
        var end: MachineTime?
    }

    /// A request in flight, with the results that were known when it was sent.
    struct Sent {
        var operation: Operation
        var session: Session?
        var stored: Fate?
        var time: MachineTime
    }

    /// The number of answers of each kind, and of those that were compared with known results.
    struct Tally: Equatable {
        var sent = 0
        var done = 0
        var not = 0
        var unknown = 0
        var reads = 0
        var validAsMust = 0
        var revokedAsMust = 0
        var expiredAsMust = 0
        var storedAsMust = 0

        static func += (left: inout Tally, right: Tally) {
            left.sent += right.sent
            left.done += right.done
            left.not += right.not
            left.unknown += right.unknown
            left.reads += right.reads
            left.validAsMust += right.validAsMust
            left.revokedAsMust += right.revokedAsMust
            left.expiredAsMust += right.expiredAsMust
            left.storedAsMust += right.storedAsMust
        }
    }

    /// The maximum difference between the clocks of two nodes.
    static let skewMax = Milliseconds(200)
    /// Lifetimes of sessions: the long one exceeds a storm, the short one does not.
    private static let longLife = hours(100)
    private static let shortLife = Milliseconds.seconds(60)

    var sessions: [Int: Session] = [:]
    var stored: [String: Fate] = [:]
    var tally = Tally()
    var failure: String?
    var sent: [RequestToken: Sent] = [:]
    var seen = 0
    private var names = 0

    // MARK: Requests

    /// Returns a request that one of the clients could send now.
    mutating func next(_ random: inout SeededRandom) -> (Request, Operation) {
        let known = sessions.count
        switch known == 0 ? 0 : random.below(10) {
        case 0, 1:
            let number = sessions.count
            let life = random.chance(25) ? Self.shortLife : Self.longLife
            // The idle timeouts are long: within a storm their uses must be logged, but none
            // expires.
            let idle = random.chance(60) ? hours(50) : .zero
            return (.write(login(number, idle: idle, life: life)), .create(number))
        case 2:
            let number = Self.pick(known, &random)
            return (.write(logout(number)), .revoke(number))
        case 3, 4:
            names += 1
            return (.write(store("name-\(names)")), .store("name-\(names)"))
        case 5:
            let name = "name-\(1 + Self.pick(max(1, names), &random))"
            return (.read, .look(name))
        default:
            let number = Self.pick(known, &random)
            let purpose: ValidatePurpose = random.chance(80) ? .use : .peek
            return (.validate(proof(number, purpose)), .validate(number))
        }
    }

    /// Returns a number up to `count`, often one of the last, about which an old leader knows
    /// least.
    private static func pick(_ count: Int, _ random: inout SeededRandom) -> Int {
        random.chance(30) ? count - 1 - random.below(min(3, count)) : random.below(count)
    }

    /// Notes a write, so that the next request can use the same session or value.
    mutating func prepare(_ operation: Operation) {
        switch operation {
        case .create(let number): sessions[number] = Session()
        case .store(let name): stored[name] = .open
        case .revoke, .validate, .look: break
        }
    }

    /// Notes that the node is down, so that the client could not connect.
    mutating func neverSent(_ operation: Operation) {
        switch operation {
        case .create(let number): sessions[number]?.created = .not
        case .store(let name): stored[name] = .not
        case .revoke, .validate, .look: break
        }
    }

    mutating func asked(_ operation: Operation, _ token: RequestToken, at time: MachineTime) {
        tally.sent += 1
        var entry = Sent(operation: operation, time: time)
        switch operation {
        case .create: break
        case .revoke(let number):
            entry.session = sessions[number]
            revoke(number, .open)
        case .store: break
        case .validate(let number): entry.session = sessions[number]
        case .look(let name): entry.stored = stored[name]
        }
        sent[token] = entry
    }

    /// Notes a logout. A session is revoked as soon as one of several logouts has succeeded.
    mutating func revoke(_ number: Int, _ fate: Fate) {
        guard sessions[number] != nil else { return }
        switch (sessions[number]?.revoked, fate) {
        case (.done, _), (.open, .open): break
        // Another logout of the same session may still be open: nothing is certain.
        case (_, .not): break
        case (_, .open), (_, .done): sessions[number]?.revoked = fate
        }
    }
}
