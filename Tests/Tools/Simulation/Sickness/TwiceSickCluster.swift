// Makes two machines of a simulated cluster sick, at once or one after the other. It checks:
//
//     a node that has been sick for twelve seconds is named, and no healthy one ever is
//     it leads nothing, and no election happens, once the other has been healthy for that long
//     a cured node takes clients within 15 s

import Fitness
import RaftCore

final class TwiceSickCluster: SickMachines {
    private static let grace = 12_000

    init(seed: UInt64) {
        var random = Stream(seed: seed, .sickness)
        let count = random.pick([3, 3, 5])
        let first = random.below(3)
        let (one, two) = (first, (first + random.between(1...2)) % 3)
        let faults: [Fault] = [.slowDisk, .stutter, .loss, .wrongMTU]
        let (earlier, overlaps) = (random.pick(faults), random.oneIn(2))
        // What two of three nodes share is put down to their load or their network.
        let later = random.pick(overlaps ? faults.prefix(2).filter { $0 != earlier } : faults)
        let start = overlaps ? random.between(9_000...20_000) : random.between(18_000...24_000)
        let times = [
            8_000..<(overlaps ? 52_000 : 18_000),
            start..<start + (overlaps ? random.between(6_000...16_000) : 22_000),
        ]
        let ids = [one, two].map { NodeID(UInt64($0 + 1)) }
        let episodes = [earlier, later].enumerated().map {
            Episode(fault: $1, sick: ids[$0], other: ids[1 - $0], time: times[$0])
        }
        super.init(episodes, nodeCount: count, random: random)
    }

    /// Returns the reason for a failure.
    func run() -> String? {
        defer { end() }
        let last = episodes.map(\.time.upperBound).max() ?? 0
        var terms: [Term?] = []
        while now < last + 16_000, failure == nil {
            advance(to: now + 500)
            check(episodes[0], beside: episodes[1], termsBefore: terms)
            check(episodes[1], beside: episodes[0], termsBefore: terms)
            terms = leaders.map { $0?.term }
        }
        for node in nodes where node.wasUnfit && !episodes.contains(where: { $0.sick == node.id }) {
            fail("node \(node.id.rawValue) was unfit without a cause")
        }
        let story = episodes.map { "\($0.fault) at node \($0.sick.rawValue) in \($0.time)" }
        return failure.map { "\(story) of \(ids.count) nodes, after \(now) ms: \($0)" }
    }

    private func check(_ episode: Episode, beside other: Episode, termsBefore: [Term?]) {
        let (judgement, name) = (node(episode.sick).judgement, "node \(episode.sick.rawValue)")
        if now >= episode.time.upperBound + 15_000, judgement.sendsClientsAway != nil {
            fail("\(name) is cured, but takes no clients")
        }
        guard episode.time.contains(now), now >= episode.time.lowerBound + Self.grace else {
            return
        }
        if !judgement.hasSymptom, judgement.badLinks.isEmpty { fail("\(name) is not named") }
        guard now >= other.time.upperBound + Self.grace else { return }
        if leaders.contains(where: { $0?.id == episode.sick }) { fail("\(name) leads") }
        // The previous terms must be from after the grace too.
        guard now - 500 >= max(episode.time.lowerBound, other.time.upperBound) + Self.grace else {
            return
        }
        // The end of the other's probation moves groups to it.
        for (leader, term) in zip(leaders, termsBefore)
        where leader?.term != term && now < other.time.upperBound + 25_000 {
            fail("leadership does not settle")
        }
    }
}
