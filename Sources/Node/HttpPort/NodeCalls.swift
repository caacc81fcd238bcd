// Declares how the HTTP port runs commands at its node, and logs users in.

package import ClusterConfig
package import ClusterStatus
package import HoldfastWire
package import NIOCore
package import Requests
package import StateMachine

package typealias CallOutcome = Result<RESPValue, ProbeError>

package protocol NodeCalls: AnyObject, Sendable {
    var localNode: NodeConfiguration { get }
    var users: any NodeUsers { get }

    func reactor(of loop: any EventLoop) -> any TurnQueue

    /// Runs a command. `done` gets its reply, on the reactor, or the reason why there is none
    /// within `limit`. A write without a reply may still take effect.
    func call(
        _ arguments: [[UInt8]],
        within limit: Duration,
        for exchange: HttpExchange?,
        as sender: HttpSender,
        inOwnTurn: Bool,
        done: @escaping @Sendable (CallOutcome) -> Void
    )

    /// Counts a wrong password, or a request without permission.
    func recordDenial(_ kind: SessionEvent.Kind, by user: ArraySlice<UInt8>, from address: String)
    /// Counts more or fewer bytes of large replies that are not sent yet.
    func changeReplyBytes(by growth: Int)
}

/// The reactor of a connection's event loop.
package protocol TurnQueue: AnyObject {
    var isStopped: Bool { get }
    func serveLater(_ connection: any TurnTaker, isBusy: Bool)
}

/// The node's copy of the cluster's users.
package protocol NodeUsers: AnyObject, Sendable {
    var access: AccessPolicy { get }
    var applications: ApplicationTable { get }
    func user(named name: [UInt8]) -> User?
    /// Finds the user of any of the readings, at once or on `loop` after a slow password check.
    func logIn(
        _ readings: [HttpLogin.Reading],
        on loop: any EventLoop,
        done: @escaping @Sendable (HttpLogin.Outcome) -> Void
    )
}

extension NodeCalls {
    func call(
        _ arguments: [[UInt8]],
        within limit: Duration,
        for exchange: HttpExchange?,
        as sender: HttpSender,
        done: @escaping @Sendable (CallOutcome) -> Void
    ) { call(arguments, within: limit, for: exchange, as: sender, inOwnTurn: false, done: done) }

    /// Runs a command, and returns its reply; throws if there is none within `limit`.
    package func send(_ arguments: [String], within limit: Duration, as sender: HttpSender)
        async throws(ProbeError) -> RESPValue
    {
        let outcome: CallOutcome = await withCheckedContinuation { result in
            call(arguments.map { Array($0.utf8) }, within: limit, for: nil, as: sender) {
                result.resume(returning: $0)
            }
        }
        return try outcome.get()
    }
}
