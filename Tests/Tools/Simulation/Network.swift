// Simulates a one-way link for each ordered pair of nodes. Frames are delayed, dropped, duplicated
// and reordered. A link can also be cut or clogged. A clogged link queues its frames, and later
// delivers those that it has not dropped in a burst.

import NIOCore
import RaftCore

/// Bytes in flight from one process to another node.
struct Packet {
    var from: Int
    var to: Int
    /// Identifies the sending process; see `SimNode.epoch`.
    var epoch: UInt64
    var bytes: ByteBuffer
}

struct Network {
    private struct Link {
        var isCut = false
        var cloggedUntil: UInt64 = 0
        var lastArrival: UInt64 = 0
    }

    /// The maximum number of nodes in a run, including replaced ones.
    static let nodesMax = 32

    private let options: NetworkOptions
    private var random: Stream
    private var links: [Link]
    /// Indexed by node number. Frames between two fault-free nodes have normal latency and are
    /// never dropped, duplicated or corrupted.
    var isFaultFree: [Bool]

    init(options: NetworkOptions, seed: UInt64) {
        self.options = options
        random = Stream(seed: seed, .network)
        links = Array(repeating: Link(), count: Self.nodesMax * Self.nodesMax)
        isFaultFree = Array(repeating: false, count: Self.nodesMax)
    }

    private func linkIndex(_ from: Int, _ to: Int) -> Int { from * Self.nodesMax + to }

    /// Returns a frame's arrival times: none if it is dropped, several if it is duplicated.
    mutating func arrivals(from: Int, to: Int, at now: UInt64) -> [UInt64] {
        if isCut(from: from, to: to) { return [] }
        let index = linkIndex(from, to)
        if isFaultFree[from], isFaultFree[to] {
            return [arrival(index, at: now, isFaultFree: true)]
        }
        let isClogged = links[index].cloggedUntil > now
        if random.chance(permille: isClogged ? options.clogLossPermille : options.dropPermille) {
            return []
        }
        var arrivals = [arrival(index, at: now, isFaultFree: false)]
        while arrivals.count < 4, random.chance(permille: options.duplicatePermille) {
            arrivals.append(arrival(index, at: now, isFaultFree: false))
        }
        return arrivals
    }

    private mutating func arrival(_ index: Int, at now: UInt64, isFaultFree: Bool) -> UInt64 {
        var delay = random.between(options.latency)
        if !isFaultFree, random.oneIn(options.tailOneIn) {
            delay += random.logUniform(Time.millisecond...options.tail)
        }
        var arrival = now + delay
        let isClogged = links[index].cloggedUntil > arrival
        if isClogged { arrival = links[index].cloggedUntil }
        // A clogged link is a queue.
        if options.isOrdered || isClogged { arrival = max(arrival, links[index].lastArrival + 1) }
        links[index].lastArrival = max(links[index].lastArrival, arrival)
        return arrival
    }

    /// Whether to damage the frame's bytes on the way.
    mutating func corrupts(from: Int, to: Int) -> Bool {
        !(isFaultFree[from] && isFaultFree[to]) && random.chance(permille: options.corruptPermille)
    }

    mutating func damage(_ bytes: inout ByteBuffer) {
        let count = bytes.readableBytes
        guard count > 0 else { return }
        let index = bytes.readerIndex + random.below(count)
        guard let byte = bytes.getInteger(at: index, as: UInt8.self) else { return }
        bytes.setInteger(byte ^ UInt8(1) << UInt8(random.below(8)), at: index)
    }

    /// Returns how long it takes the other side to notice the broken connection; `nil` if it never
    /// does.
    mutating func disconnectDelay(from: Int, to: Int) -> UInt64? {
        isCut(from: from, to: to) ? nil : random.between(options.latency)
    }

    // MARK: Faults

    func isCut(from: Int, to: Int) -> Bool { links[linkIndex(from, to)].isCut }

    mutating func cut(from: Int, to: Int) { links[linkIndex(from, to)].isCut = true }

    mutating func heal(from: Int, to: Int) { links[linkIndex(from, to)].isCut = false }

    mutating func clog(from: Int, to: Int, until time: UInt64) {
        links[linkIndex(from, to)].cloggedUntil = max(links[linkIndex(from, to)].cloggedUntil, time)
    }

    mutating func healAll() {
        for index in links.indices {
            links[index].isCut = false
            links[index].cloggedUntil = 0
        }
    }
}

/// A pattern of cut links.
enum CutShape: CaseIterable {
    /// One node can neither send nor receive.
    case isolateOne
    /// One node cannot send.
    case muteOne
    /// One node cannot receive.
    case deafenOne
    /// Two halves cannot reach each other.
    case halves
    /// Like `halves`, but one node reaches both.
    case bridge
    /// The nodes form a line, and each reaches only its neighbors.
    case chain
    /// Each link is cut at random.
    case random

    /// Returns the links to cut, as (from, to). The first node of `order` has the special role in
    /// the pattern.
    func links(among order: [Int], _ random: inout Stream) -> [(Int, Int)] {
        let count = order.count
        guard count >= 2 else { return [] }
        let first = order[0]
        let others = order.dropFirst()
        switch self {
        case .isolateOne: return Self.between([first], others)
        case .muteOne: return others.map { (first, $0) }
        case .deafenOne: return others.map { ($0, first) }
        case .halves: return Self.between(order.prefix(count / 2), order.dropFirst(count / 2))
        case .bridge:
            // The first node reaches both sides.
            let middle = 1 + (count - 1) / 2
            return Self.between(order[1..<middle], order[middle...])
        case .chain:
            var cuts: [(Int, Int)] = []
            for (left, a) in order.enumerated() {
                for (right, b) in order.enumerated() where abs(left - right) > 1 {
                    cuts.append((a, b))
                }
            }
            return cuts
        case .random:
            let permille = random.between(100...600 as ClosedRange<UInt64>)
            var cuts: [(Int, Int)] = []
            for a in order {
                for b in order where a != b {
                    if random.chance(permille: permille) { cuts.append((a, b)) }
                }
            }
            return cuts
        }
    }

    /// Returns all links between two sides.
    static func between(
        _ left: some Collection<Int>,
        _ right: some Collection<Int>
    ) -> [(Int, Int)] {
        left.flatMap { a in right.flatMap { b in [(a, b), (b, a)] } }
    }
}
