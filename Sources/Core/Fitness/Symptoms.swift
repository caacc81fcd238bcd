// Condenses measurements, second by second, so that a single hiccup is no symptom.

/// The ailments that have shown in the last seconds.
struct Symptoms: Sendable {
    /// Milliseconds.
    static let memory = 4_000
    private var seenAt: [Ailment: Int] = [:]

    mutating func record(_ ailment: Ailment, at now: Int) { seenAt[ailment] = now }

    func first(at now: Int) -> Ailment? {
        Ailment.allCases.first { seenAt[$0].map { now - $0 < Self.memory } == true }
    }
}

/// A delay that a node compares with those of its peers.
struct Delay: Sendable {
    /// Shorter delays hardly bother users.
    let floor: Int
    private var latest = [0, 0, 0]
    /// One bit for each measured second, set if the delay stood out.
    private var history: UInt16 = 0

    init(floor: Int) { self.floor = floor }

    /// Covers several seconds, because those of the nodes do not begin together.
    var recent: Int { latest.max() ?? 0 }

    /// A delay that three nodes share, or two of three, is due to their load or their hardware.
    func standsOut(_ milliseconds: Int, among peers: [Int]) -> Bool {
        let similar = peers.count { 4 * $0 > milliseconds }
        return milliseconds >= floor && similar < min(2, (peers.count + 1) / 2)
    }

    /// Records a second. Returns whether the delay stands out for the fourth time in sixteen.
    mutating func record(_ milliseconds: Int, among peers: [Int]) -> Bool {
        latest = latest.dropFirst() + [min(milliseconds, Vitals.millisecondsMax)]
        let isBad = standsOut(milliseconds, among: peers)
        history = history << 1 | (isBad ? 1 : 0)
        return isBad && history.nonzeroBitCount >= 4
    }
}

/// What has happened on the connections to one peer.
package struct Traffic: Sendable {
    package var sentPackets: Int
    package var lostPackets: Int
    /// Connections that could not be opened, or whose data was never acknowledged.
    package var failures: Int
    /// How often a connection carried much, and had more waiting.
    package var timesFull = 0

    package init(sentPackets: Int = 0, lostPackets: Int = 0, failures: Int = 0) {
        (self.sentPackets, self.lostPackets, self.failures) = (sentPackets, lostPackets, failures)
    }

    static func += (left: inout Traffic, right: Traffic) {
        left.sentPackets += right.sentPackets
        left.lostPackets += right.lostPackets
        left.failures += right.failures
        left.timesFull += right.timesFull
    }
}

/// The traffic of the last ten seconds.
struct LinkQuality: Sendable {
    var current = Traffic()
    private var seconds: [Traffic] = []
    private(set) var isBad = false
    private(set) var isDoubtful = false

    /// One burst does not fill a link.
    var isFull: Bool { current.timesFull >= 2 }

    /// A full link overflows its queues, which other links share. That is no damage.
    mutating func endSecond(isAnyLinkFull: Bool) {
        seconds = seconds.suffix(9) + [isAnyLinkFull ? Traffic() : current]
        current = Traffic()
        let sum = seconds.reduce(into: Traffic(), +=)
        // A lost packet can delay a request by 200 ms, so 2 % is plenty. An idle link needs a
        // minimum, because it has few packets.
        let isLossy =
            sum.lostPackets >= max(6, sum.sentPackets / 50)
            && seconds.count { $0.lostPackets > 0 } >= 4
        isBad = isLossy || seconds.count { $0.failures > 0 } >= 3
        isDoubtful = isBad || sum.lostPackets >= max(2, sum.sentPackets / 200)
    }
}
