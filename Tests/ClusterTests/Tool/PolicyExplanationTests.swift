// Tests the text of `holdfast policy explain`.

import HoldfastClient
import Testing

@testable import holdfast

@Suite("The explanation of a policy")
struct PolicyExplanationTests {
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
