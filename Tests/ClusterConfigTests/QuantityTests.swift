// Tests the readers of sizes and durations.

import ClusterConfig
import TestKit
import Testing

@Suite("Sizes and durations")
struct QuantityTests {
    private func size(_ text: String) -> Int? { try? ByteSize(text, in: 0 ... .max).bytes }

    @Test("sizes are read as people write them")
    func sizes() {
        let cases = [
            "0": 0, "65536": 65_536, "512B": 512, "64KiB": 64 << 10, "64k": 64_000,
            "128Mi": 128 << 20, "128mib": 128 << 20, "128MB": 128_000_000, "128M": 128_000_000,
            "1.5GiB": 3 << 29, "1 GiB": 1 << 30, "1.1KiB": 1_126, "2Ti": 2 << 40,
        ]
        for (text, bytes) in cases { #expect(size(text) == bytes, "\(text)") }
        for text in [
            "", "MiB", "-1", "1.000", "1,5GiB", "1 000", "1.GiB", "1GiB512MiB", "1iB", "1Mbit",
            "1e6", "９", "9999999999TiB", "99999999999999999999",
        ] {
            #expect(size(text) == nil, "\(text)")
        }
    }

    @Test("a size that rounds to nothing does not turn a limit off")
    func zero() throws {
        #expect(try ByteSize("0MiB", in: 9...99, allowsZero: true).bytes == 0)
        #expect(throws: InvalidValue.self) { try ByteSize("0.5B", in: 9...99, allowsZero: true) }
    }

    @Test("durations are read as people write them")
    func durations() {
        let cases = [
            "90": 90_000, "500ms": 500, "0.5s": 500, "1h30m": 5_400_000, "1H 30M": 5_400_000,
            "1.5h": 5_400_000, "15 minutes": 900_000, "180d": 15_552_000_000, "2w": 1_209_600_000,
        ]
        for (text, count) in cases { #expect(TimeSpan(text)?.milliseconds == count, "\(text)") }
        for text in [
            "", "h", "-1s", "3.000", "1h30", "1m15d", "1s1s", "6mo", "1y", "0.5ms", "1:30",
            "999999999999999999w",
        ] {
            #expect(TimeSpan(text) == nil, "\(text)")
        }
        #expect(["6M", "6m", "1H30M"].map { TimeSpan($0)?.isAmbiguous } == [true, false, false])
    }

    @Test("a written size is read back, and no text traps")
    func properties() {
        var random = SeededRandom(1)
        let parts = ["999999999999999999", "999999", "1", ".", " ", "TiB", "w", "ms", "M", "é"]
        var accepted = 0
        for _ in 0..<1_000 {
            let bytes = random.below(1 << 18) << random.below(32)
            #expect(size(ByteSize(bytes: bytes).exactText) == bytes)
            let text = (0...random.below(4)).map { _ in random.pick(parts) }.joined()
            if size(text) != nil || TimeSpan(text) != nil { accepted += 1 }
        }
        #expect(accepted >= 50)
    }
}
