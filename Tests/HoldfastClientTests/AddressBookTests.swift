// Tests the lookup of names with a name server that is slow, or fails.

import Dispatch
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import Testing

@testable import HoldfastLookup

@Suite("The lookup of names")
struct AddressBookTests {
    private let loop = MultiThreadedEventLoopGroup.singleton.next()
    /// Each signal lets the name server give its next answer.
    private let gate = DispatchSemaphore(value: 0)

    /// An empty answer is an error.
    private func book(answers: [String], grace: TimeAmount) -> AddressBook {
        let rest = NIOLockedValueBox(answers[...])
        let lookup = HostLookup { [gate] _, _ throws(HostLookup.Failure) in
            gate.wait()
            let next = rest.withLockedValue { $0.popFirst() } ?? ""
            guard let address = try? SocketAddress(ipAddress: next, port: 0) else {
                throw HostLookup.Failure(description: "unknown name")
            }
            return [address]
        }
        return AddressBook(lookup, grace: grace)
    }

    private func ask(_ book: AddressBook) -> EventLoopFuture<String> {
        book.addresses(of: "db", on: loop).map { $0[0].ipAddress ?? "" }.recover { "\($0)" }
    }

    @Test("a new address counts at once, and an error only if there is no old one")
    func prompt() async throws {
        let book = book(answers: ["", "127.0.0.1", "", "127.0.0.2"], grace: .hours(1))
        for expected in [
            "the lookup of its name failed: unknown name", "127.0.0.1", "127.0.0.1", "127.0.0.2",
        ] {
            gate.signal()
            #expect(try await ask(book).get() == expected)
        }
    }

    @Test("connections share the first lookup, and wait for no later one that hangs")
    func slow() async throws {
        let book = book(answers: ["127.0.0.1", "127.0.0.2"], grace: .milliseconds(1))
        let first = (0..<3).map { _ in ask(book) }
        gate.signal()
        for answer in first { #expect(try await answer.get() == "127.0.0.1") }
        for _ in 0..<3 { #expect(try await ask(book).get() == "127.0.0.1") }
        gate.signal()
    }
}
