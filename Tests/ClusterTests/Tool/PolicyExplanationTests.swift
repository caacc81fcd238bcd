// Tests the text of `holdfast policy explain`.

import HoldfastClient
import Testing

@testable import holdfast

@Suite("The explanation of a policy")
struct PolicyExplanationTests {
    @Test("has the earliest and the latest end of an idle session")
    func idleBounds() {
        var policy = Policy(name: "web")
        (policy.idle, policy.touchEvery) = (.seconds(26 * 60), .seconds(300))
        let text = policy.explanation().joined()
        #expect(text.contains("at most 31 minutes") && text.contains("at least 26 minutes"))
    }

    @Test("has the durations that the server uses")
    func effectiveDurations() {
        var policy = Policy(name: "web")
        policy.grace = .seconds(3_600)
        policy.remember = .seconds(60)
        #expect(policy.explanation().contains("  accepts its previous id for at most 10 minutes"))
        #expect(
            policy.explanation().contains(
                "  is remembered for at least 10 minutes after it was ended"
            )
        )
        policy.grace = .seconds(60)
        policy.remember = .seconds(3_600)
        #expect(policy.explanation().contains("  accepts its previous id for at most 1 minute"))
        #expect(
            policy.explanation().contains("  is remembered for at least 1 hour after it was ended")
        )
    }
}
