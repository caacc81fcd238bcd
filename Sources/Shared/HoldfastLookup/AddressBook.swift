// Resolves names apart from connecting, so that a slow name server is no outage. Each connection
// starts a lookup, at most one at a time for each name. If the answer is late or an error, the
// connection uses the last good addresses.

import Dispatch
import NIOConcurrencyHelpers
package import NIOCore
package import NIOPosix

package final class AddressBook: Sendable {
    private struct Name {
        var addresses: [SocketAddress] = []
        /// When the running lookup began.
        var startedAt: NIODeadline?
        var wasSlow = false
        var waiters: [Int: EventLoopPromise<[SocketAddress]>] = [:]
        var lastWaiter = 0
    }

    package static let shared = AddressBook(.system)

    private let lookup: HostLookup
    /// How long a connection waits for new addresses, if it has old ones.
    private let grace: TimeAmount
    private let names = NIOLockedValueBox<[String: Name]>([:])

    /// The system's resolver gives each of three servers five seconds, twice.
    private static let timeout = TimeAmount.seconds(31)
    private static let namesMax = 1_024

    package init(_ lookup: HostLookup, grace: TimeAmount = .milliseconds(50)) {
        self.lookup = lookup
        self.grace = grace
    }

    /// Returns a resolver that answers at once. Fails with a `HostLookup.Failure`.
    package func resolve(_ host: String, on loop: any EventLoop) -> EventLoopFuture<
        any Resolver & Sendable
    > {
        addresses(of: host, on: loop).map { KnownAddresses(all: $0, loop: loop) }
    }

    package func addresses(of host: String, on loop: any EventLoop) -> EventLoopFuture<
        [SocketAddress]
    > {
        if let address = try? SocketAddress(ipAddress: host, port: 0) {
            return loop.makeSucceededFuture([address])
        }
        let promise = loop.makePromise(of: [SocketAddress].self)
        let (waiter, deadline) = names.withLockedValue { names in
            if names.count >= Self.namesMax {
                names = names.filter { $0.value.startedAt != nil || !$0.value.waiters.isEmpty }
            }
            var name = names.removeValue(forKey: host) ?? Name()
            defer { names[host] = name }
            // A queue of its own, so that one name does not wait for another.
            if name.startedAt == nil {
                DispatchQueue(label: "holdfast.lookup").async { self.lookUp(host) }
            }
            let start = name.startedAt ?? .now()
            name.startedAt = start
            name.lastWaiter += 1
            name.waiters[name.lastWaiter] = promise
            return (
                name.lastWaiter,
                start + (name.addresses.isEmpty ? Self.timeout : name.wasSlow ? .zero : grace)
            )
        }
        let timer = loop.scheduleTask(deadline: deadline) {}
        // Also runs if the loop shuts down, after which the lookup must not use it.
        timer.futureResult.whenComplete { _ in
            self.answer([waiter], of: host, problem: "no answer in time")
        }
        return promise.futureResult.always { _ in timer.cancel() }
    }

    /// Whether the name was asked for, and has had no address so far.
    package func isUnresolved(_ host: String) -> Bool {
        names.withLockedValue { $0[host]?.addresses.isEmpty == true }
    }

    private func lookUp(_ host: String) {
        let start = NIODeadline.now()
        var found: [SocketAddress] = []
        var problem = "it has no address"
        do { found = try lookup.addresses(host, 0) } catch { problem = error.description }
        let waiters = names.withLockedValue { names in
            var name = names[host] ?? Name()
            if !found.isEmpty { name.addresses = found }
            name.wasSlow = .now() > start + grace
            name.startedAt = nil
            names[host] = name
            return Array(name.waiters.keys)
        }
        answer(waiters, of: host, problem: problem)
    }

    private func answer(_ waiters: [Int], of host: String, problem: String) {
        let (promises, addresses) = names.withLockedValue { names in
            (
                waiters.compactMap { names[host]?.waiters.removeValue(forKey: $0) },
                names[host]?.addresses ?? []
            )
        }
        let failure = HostLookup.Failure(description: "the lookup of its name failed: \(problem)")
        for promise in promises {
            promise.completeWith(addresses.isEmpty ? .failure(failure) : .success(addresses))
        }
    }
}

private struct KnownAddresses: Resolver, Sendable {
    let all: [SocketAddress]
    let loop: any EventLoop

    func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        addresses(.inet, port)
    }

    func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
        addresses(.inet6, port)
    }

    func cancelQueries() {}

    private func addresses(_ family: NIOBSDSocket.ProtocolFamily, _ port: Int) -> EventLoopFuture<
        [SocketAddress]
    > {
        guard UInt16(exactly: port) != nil else {
            return loop.makeFailedFuture(SocketAddressError.unsupported)
        }
        var addresses = all.filter { $0.protocol == family }
        for index in addresses.indices { addresses[index].port = port }
        return loop.makeSucceededFuture(addresses)
    }
}
