// Lets the writes of two of every three keys take the paths of scripts and transactions, at nodes
// that are at level 3. Each write also changes a hash and a set, so that the replicas' digests and
// snapshots cover members and their remains.

import Bytes
import Checkers
import HoldfastWire
import Keyspace
import Replica
import StateMachine

extension ClientRequest {
    /// Returns what a node submits. A script runs on that node's state, however outdated it is.
    func request(at machine: StateMachine) -> Request {
        guard machine.level >= .third, case .key(let key, _, let bytes) = work, key % 3 != 0,
            case .write(.call(let call)) = work.request
        else { return request(at: machine.level) }
        let calls = [call] + Self.companions(of: key, attempt: attempt, bytes: bytes)
        let command: Command
        do {
            if key % 3 == 1 {
                var sandbox = Sandbox(machine.keyspace, now: machine.time)
                let replies = try calls.map { try sandbox.run($0) }
                command = .script(sandbox.effects, reply: Work.encode(replies[0]))
            } else {
                var transaction = Transaction()
                for call in calls { try transaction.add(call) }
                command = .transaction(transaction)
            }
        } catch {
            preconditionFailure("a few commands are within all limits")
        }
        return .write(forwardID.map { .forwarded(command, $0) } ?? command)
    }

    private static func companions(of key: Int, attempt: UInt64, bytes: Int) -> [Call] {
        let (hash, set, member) = ("hash:\(key)", "set:\(key)", "\((Int(attempt) + bytes) % 150)")
        let extra = [
            "HDEL \(hash) \(member)", "SPOP \(set) 2", "RENAME \(set) old:\(key)",
            "PEXPIRE \(hash) 300", "SADD \(set) a b c",
        ]
        return [
            "HSET \(hash) \(member) \(attempt)", "SADD \(set) \(member)",
            extra[Int(attempt) % extra.count],
        ].compactMap { line in
            var call = Call(ArraySlice(line.utf8).split(separator: 0x20))
            call?.database = 1
            call?.seed = UInt32(truncatingIfNeeded: attempt &* 0x9e37_79b1)
            return call
        }
    }
}

extension Work {
    fileprivate static func encode(_ reply: RESPValue) -> ArraySlice<UInt8> {
        switch reply {
        case .bulk(let value): [0] + value.prefix(8)
        case .integer(let count): [1, UInt8(count)]
        case .null: [2]
        default: [3]
        }
    }

    /// Returns the outcome that the first command of a script or a transaction would have alone.
    func plain(_ outcome: Outcome) -> Outcome {
        switch (self, outcome) {
        case (.key, .reply(.array(let replies))): .reply(replies[0])
        case (.key, .value(let logged?)):
            .reply(
                [.bulk(logged.dropFirst()), .integer(Int64(logged.last ?? 0)), .null, .ok][
                    Int(logged.first ?? 0)
                ]
            )
        default: outcome
        }
    }
}
