// Tests that the model of refresh tokens accepts the rules, and nothing else. The grace period is
// 100, and an id lives for 1,000.

import Checkers
import Testing

@Suite("The model of refresh tokens")
struct RefreshModelTests {
    private func isValid(endsOnTheft: Bool = true, _ steps: (UInt64, RefreshCall, RefreshReply?)...)
        -> Bool
    {
        let history = ([(0, .login, .pair(0))] + steps).map { time, call, reply in
            reply.map {
                RefreshModel.Attempt(
                    process: 0,
                    called: time,
                    returned: time + 1,
                    call: call,
                    reply: $0
                )
            }
                ?? RefreshModel.Attempt(process: 0, called: time, call: call)
        }
        let model = RefreshModel(
            clocks: ClockBounds(spread: 2),
            idLifetime: 1_000,
            grace: 100,
            endsOnTheft: endsOnTheft
        )
        return model.verdict(on: history) == .valid
    }

    @Test("a repeat gets the same pair in the grace period, and a new one later")
    func repeats() {
        #expect(
            isValid((10, .refresh(0), .pair(1)), (20, .use(1), .valid), (30, .refresh(0), .pair(1)))
        )
        #expect(!isValid((10, .refresh(0), .pair(1)), (30, .refresh(0), .pair(2))))
        #expect(
            isValid(
                (10, .refresh(0), .pair(1)),
                (300, .refresh(0), .pair(2)),
                (310, .use(1), .unknown)
            )
        )
        #expect(!isValid((10, .refresh(0), .pair(1)), (300, .refresh(0), .pair(1))))
        #expect(isValid((10, .refresh(0), nil), (20, .refresh(0), .pair(1)), (30, .use(1), .valid)))
    }

    @Test("a token is stolen once its successor was used, and not before")
    func theft() {
        #expect(!isValid((10, .refresh(0), .pair(1)), (300, .refresh(0), .reused)))
        #expect(
            !isValid(
                (10, .refresh(0), .pair(1)),
                (20, .use(1), .valid),
                (300, .refresh(0), .pair(2))
            )
        )
        for ends in [true, false] {
            let isAccepted = isValid(
                endsOnTheft: ends,
                (10, .refresh(0), .pair(1)),
                (20, .refresh(1), .pair(2)),
                (30, .refresh(0), .reused),
                (40, .use(2), .valid)
            )
            #expect(isAccepted != ends)
        }
    }

    @Test("an id ends on time, and a logout is final")
    func ends() {
        #expect(isValid((1_100, .use(0), .expired), (1_200, .refresh(0), .pair(1))))
        #expect(!isValid((1_100, .use(0), .valid)) && !isValid((900, .use(0), .expired)))
        #expect(!isValid((10, .refresh(0), .pair(1)), (200, .use(0), .valid)))
        #expect(!isValid((10, .logOut(0), .count(1)), (20, .refresh(0), .pair(1))))
    }
}
