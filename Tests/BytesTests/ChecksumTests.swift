import Bytes
import Testing

@Suite("CRC32C")
struct ChecksumTests {
    @Test("checksums match the values of RFC 3720, appendix B.4")
    func knownValues() {
        #expect(CRC32C.checksum(Array("123456789".utf8)) == 0xe306_9283)
        #expect(CRC32C.checksum([UInt8](repeating: 0, count: 32)) == 0x8a91_36aa)
        #expect(CRC32C.checksum([UInt8](repeating: 0xff, count: 32)) == 0x62a8_ab43)
        #expect(CRC32C.checksum((0..<32).map { UInt8($0) }) == 0x46dd_794e)
    }

    @Test("the processor's instruction and the tables agree, at every length and alignment")
    func twoWays() {
        let bytes = (0..<300).map { UInt8(truncatingIfNeeded: $0 &* $0 &* 31 &+ $0) }
        var compared = 0
        for start in 0..<9 {
            for end in start...bytes.count {
                let part = bytes[start..<end]
                #expect(CRC32C.checksum(part) == CRC32C.portableChecksum(part))
                compared += 1
            }
        }
        #expect(CRC32C.portableChecksum(Array("123456789".utf8)) == 0xe306_9283)
        #expect(CRC32C.portableChecksum(AnySequence("123456789".utf8)) == 0xe306_9283)
        #expect(CRC32C.checksum(AnySequence("123456789".utf8)) == 0xe306_9283)
        #expect(compared == 2_673)
    }

    @Test("they also agree on inputs that are summed in lanes")
    func lanes() {
        let bytes = (0..<5_000).map { UInt8(truncatingIfNeeded: $0 &* $0 >> 3 &+ $0) }
        for end in [1_535, 1_536, 1_537, 1_538, 3_072, 3_073, 3_080, 4_999] {
            let (part, seed) = (bytes[1..<end], UInt32(end))
            #expect(CRC32C.checksum(part, seed: seed) == CRC32C.portableChecksum(part, seed: seed))
        }
    }

    @Test("a checksum can be continued from any position")
    func continuation() {
        let bytes = (0..<41).map { UInt8(truncatingIfNeeded: $0 * 37) }
        let whole = CRC32C.checksum(bytes)
        for cut in 0...bytes.count {
            let head = CRC32C.checksum(bytes[..<cut])
            #expect(CRC32C.checksum(bytes[cut...], seed: head) == whole)
        }
    }

    @Test("every single flipped bit changes the checksum")
    func flippedBits() {
        let bytes = (0..<24).map { UInt8(truncatingIfNeeded: $0 * 11) }
        let checksum = CRC32C.checksum(bytes)
        for bit in 0..<bytes.count * 8 {
            var damaged = bytes
            damaged[bit / 8] ^= 1 << UInt8(bit % 8)
            #expect(CRC32C.checksum(damaged) != checksum)
        }
    }
}
