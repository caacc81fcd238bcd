// Decides until when a followed backup is complete, and whether the cluster has stopped there. Only
// then may a restore keep the sessions unasked. Times are milliseconds of a monotonic clock.
//
//     a group's request       result
//     gets the newest entry   the group is complete until that request began
//     is refused              the cluster runs
//     gets no answer          the group has stopped, if it was complete a moment before, and all
//                             requests since were made in time and have failed too

struct CopyProgress {
    enum Result { case current, behind, refused, silent }

    private struct Group {
        var completeAt: Int?
        var endedAt = 0
        var hasStopped = false
        var isSilent = false
    }

    /// From the last complete request to the start of the first failed one, and to its end.
    private static let lagMax = (start: 1_500, end: 6_000)
    /// From the end of a failed request to the start of the next, and to its end. After a longer
    /// time, as in a paused process, the cluster may have run unseen.
    private static let pauseMax = (start: 3_000, end: 30_000)

    private var groups: [Group]

    init(groupCount: Int) { groups = Array(repeating: Group(), count: groupCount) }

    mutating func record(_ result: Result, of number: Int, during time: ClosedRange<Int>) {
        var group = groups[number]
        if result == .current { group.completeAt = time.lowerBound }
        let (since, limit) =
            group.isSilent
            ? (group.hasStopped ? group.endedAt : nil, Self.pauseMax)
            : (group.completeAt, Self.lagMax)
        let isInTime = since.map {
            time.lowerBound - $0 <= limit.start && time.upperBound - $0 <= limit.end
        }
        (group.isSilent, group.endedAt) = (result == .silent, time.upperBound)
        group.hasStopped = group.isSilent && isInTime == true
        groups[number] = group
    }

    /// `nil` until each group was complete once.
    var completeAt: Int? {
        let times = groups.compactMap(\.completeAt)
        return times.count == groups.count ? times.min() : nil
    }

    func hasClusterStopped(at now: Int) -> Bool {
        groups.allSatisfy { $0.hasStopped && now - $0.endedAt <= Self.pauseMax.end }
    }
}
