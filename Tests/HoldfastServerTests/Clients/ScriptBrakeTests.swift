import RaftCore
import Testing

@testable import HoldfastServer

@Suite("The brake for scripts")
struct ScriptBrakeTests {
    @Test("a script that keeps meeting its limits is refused for a while, until it succeeds")
    func brake() {
        let a = ScriptBrake.Key(sum: "a", database: 1)
        let b = ScriptBrake.Key(sum: "b", database: 1)
        var brake = ScriptBrake()
        let later = Instant.zero.advanced(by: 250_000_000)
        for isStopped in [true, true, false, true, true] {
            brake.record(a, isStopped: isStopped, at: .zero)
            #expect(!brake.refuses(a, at: .zero))
        }
        brake.record(a, isStopped: true, at: .zero)
        #expect(!brake.refuses(ScriptBrake.Key(sum: "a", database: 2), at: .zero))
        #expect(
            brake.refuses(a, at: .zero) && !brake.refuses(b, at: .zero)
                && !brake.refuses(a, at: later)
        )
    }
}
