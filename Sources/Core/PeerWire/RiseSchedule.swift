// Decides when a cluster leaves the level of the previous release by itself. Fixes would otherwise
// wait for an operator forever.
//
// Each node counts the time for which all members have been connected with this release, and gives
// its consent after a day. The level rises once all members consent:
//
//     event                                     effect on this node
//     all members run this release              the count grows
//     a member has no link                      the count pauses
//     a member runs the previous release        the count is 0
//     an operator, or any peer, holds the level no consent, until `finalize` raises the level
//
// The log cannot have any of this, because the previous release must still read it.

import Bytes

package struct RiseSchedule: Sendable {
    /// Long enough to meet a day's peak with the new release.
    package static let seconds = 24 * 60 * 60

    private var milliseconds: Int
    package var isHeld: Bool
    /// Whether all members ran this release at the last call of `advance`.
    package private(set) var isCounting = false

    package init(seconds: Int = 0, isHeld: Bool = false) {
        (milliseconds, self.isHeld) = (1_000 * min(max(0, seconds), Self.seconds), isHeld)
    }

    package var countedSeconds: Int { milliseconds / 1_000 }
    package var secondsLeft: Int { Self.seconds - countedSeconds }
    package var consent: RiseConsent { isHeld ? .held : secondsLeft == 0 ? .given : .waiting }

    /// Counts the time since the last call. `others` has each other member, or `nil` if it has no
    /// link. Returns whether the level must rise.
    package mutating func advance(milliseconds elapsed: Int, others: [ConnectedPeers.Peer?]) -> Bool
    {
        if others.contains(where: { $0?.consent == .held }) { isHeld = true }
        if others.contains(where: { $0?.level ?? .latest < .latest }) { milliseconds = 0 }
        isCounting = others.allSatisfy { $0?.level ?? .first >= .latest }
        if isCounting { milliseconds = min(milliseconds + elapsed, 1_000 * Self.seconds) }
        return consent == .given && others.allSatisfy { $0?.consent == .given }
    }
}
