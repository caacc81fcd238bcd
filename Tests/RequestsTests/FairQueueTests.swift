// The order in which connections are served, and the places beyond the limit of clients.

import Testing

@testable import Requests

@Suite("The order of connections")
struct FairQueueTests {
    @Test("each member is served once before any is served again")
    func turns() {
        var queue = FairQueue<Int>()
        for member in 0..<5 { queue.add(member, isBusy: true) }
        var served: [Int] = []
        for _ in 0..<10 {
            guard let next = queue.next() else { break }
            served.append(next)
            queue.add(next, isBusy: true)
        }
        #expect(served == [0, 1, 2, 3, 4, 0, 1, 2, 3, 4])
    }

    @Test("a newcomer goes before 200 busy members")
    func newcomer() {
        var queue = FairQueue<Int>()
        for member in 0..<200 { queue.add(member, isBusy: true) }
        queue.add(1_000, isBusy: false)
        check(queue.next(), 1_000)
        check(queue.next(), 0)
    }

    @Test("an endless stream of newcomers does not stop busy members")
    func stream() {
        var queue = FairQueue<Int>()
        queue.add(0, isBusy: true)
        var count = 0
        repeat {
            queue.add(1, isBusy: false)
            count += 1
        } while queue.next() != 0 && count < 100
        #expect(count < 20)
    }

    @Test("an empty queue returns nothing")
    func empty() {
        var queue = FairQueue<Int>()
        #expect(queue.isEmpty)
        check(queue.next(), nil)
    }
}

@Suite("Places beyond the limit of clients")
struct ConnectionReserveTests {
    @Test("leaked connections replace each other, but never an admitted one")
    func leak() {
        var reserve = ConnectionReserve()
        check(reserve.open(1, at: 0), nil)
        check(reserve.admit(1), true)
        var closed: [UInt64] = []
        for id in 2...100 {
            if let oldest = reserve.open(UInt64(id), at: 0) { closed.append(oldest) }
        }
        #expect(closed == (2...68).map(UInt64.init))
        check(reserve.admit(100), true)
    }

    @Test("a trial ends in time, and an admitted connection stays")
    func time() {
        var reserve = ConnectionReserve()
        _ = reserve.open(1, at: 5)
        _ = reserve.open(2, at: 5)
        _ = reserve.open(3, at: 9)
        check(reserve.admit(2), true)
        check(reserve.expire(before: 5), [])
        check(reserve.expire(before: 9), [1])
        check(reserve.expire(before: 10), [3])
    }

    @Test("the number of places is limited, and a closed connection frees its place")
    func places() {
        var reserve = ConnectionReserve()
        let count = UInt64(Limits.reservedConnections)
        for id in 0..<count {
            _ = reserve.open(id, at: 0)
            check(reserve.admit(id), true)
        }
        _ = reserve.open(count, at: 0)
        check(reserve.admit(count), false)
        reserve.close(0)
        check(reserve.admit(count), true)
    }
}
