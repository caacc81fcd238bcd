// Counting unknown session ids by address.

import RaftCore
import Testing

@testable import HoldfastServer

@Suite("Guesses")
struct GuessTallyTests {
    private func minute(_ number: UInt64) -> Instant {
        Instant(1_000_000 + number * 60_000_000_000)
    }

    @Test("each address with many unknown ids in a minute causes one warning")
    func warnings() {
        var tally = GuessTally()
        var warnings = 0
        for _ in 0..<Limits.guessesToWarn * 3 {
            for address in ["192.0.2.1", "not-given"] where tally.record(address, at: minute(0)) {
                warnings += 1
            }
        }
        #expect(warnings == 2)
        #expect(tally.lastMinute.isEmpty, "the minute is not over")
        tally.rollOver(at: minute(1))
        #expect(
            tally.lastMinute.map(\.count) == [Limits.guessesToWarn * 3, Limits.guessesToWarn * 3]
        )
        tally.rollOver(at: minute(3))
        #expect(tally.lastMinute.isEmpty, "that minute was not the last one")
        #expect(tally.total == Limits.guessesToWarn * 6)
    }

    @Test("text that is not an address is not repeated in INFO")
    func names() {
        func name(_ text: String) -> String { GuessWatch.name(of: Array(text.utf8)[...]) }
        #expect(name("") == "not-given")
        #expect(name("192.0.2.1") == "192.0.2.1")
        #expect(name("2001:db8::1") == "2001:db8::1")
        #expect(name("1.2.3.4\r\nrole:master") == "invalid")
        #expect(name("1.2.3.4=5,6.7.8.9") == "invalid")
    }

    @Test("ever more addresses do not fill the memory")
    func bounded() {
        var tally = GuessTally()
        for number in 0..<Limits.guessSourcesMax * 2 {
            _ = tally.record("\(number)", at: minute(0))
        }
        _ = tally.record("7", at: minute(0))
        tally.rollOver(at: minute(1))
        #expect(tally.lastMinute.count == Limits.guessSourcesReported)
        #expect(tally.lastMinute.first == GuessTally.Source(address: "7", count: 2))
    }
}
