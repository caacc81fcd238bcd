// The text of a key ring: only text that a ring was encoded to is decoded.

import Bytes
import TestKit
import Testing

@testable import Sealing

@Suite("A ring's text")
struct KeyRingTextTests {
    @Test("is decoded as it was encoded")
    func roundTrips() throws {
        for count in UInt64(1)...64 {
            var ring = try testRing(count)
            ring = try ring.activating(entry(1 + count / 2).id)
            let again = try KeyRing(decoding: ring.encoded)
            #expect(again == ring)
            #expect(again.ids == ring.ids)
        }
        let random = KeyRing(active: .now)
        #expect(try KeyRing(decoding: random.encoded) == random)
    }

    @Test("has the documented form")
    func form() throws {
        let ring = try testRing(2)
        let digits = Hex.digits(keyBytes(1))
        let expected = [
            "holdfast keys 1", "active \(entry(1).id)",
            "key \(entry(1).id) 2026-11-27T22:40:01Z \(String(decoding: digits, as: UTF8.self))",
        ]
        #expect(lines(ring).prefix(3) == expected[...])
        #expect(text(lines(ring)) == ring.encoded)
    }

    @Test("with one byte changed, missing or added is rejected or decoded to the same ring")
    func oneByte() throws {
        let ring = try testRing(2)
        let written = ring.encoded
        /// Only blanks, line ends and bytes beyond ASCII may differ in accepted text.
        func isRefusedOrSame(_ bytes: [UInt8]) -> Bool {
            guard let read = try? KeyRing(decoding: bytes) else { return true }
            func visible(_ bytes: [UInt8]) -> [UInt8] { bytes.filter { 0x21..<0x80 ~= $0 } }
            return read == ring && visible(bytes) == visible(written)
        }
        var count = 0
        for index in written.indices {
            for bit in 0..<8 {
                var changed = written
                changed[index] ^= 1 << UInt8(bit)
                #expect(isRefusedOrSame(changed), "bit \(bit) of byte \(index)")
                count += 1
            }
            for byte in Array("\n\r \t\0a0:".utf8) where byte != written[index] {
                var changed = written
                changed[index] = byte
                #expect(isRefusedOrSame(changed), "byte \(index) is \(byte)")
                changed = written
                changed.insert(byte, at: index)
                #expect(isRefusedOrSame(changed), "\(byte) before byte \(index)")
                count += 2
            }
            var shorter = written
            shorter.remove(at: index)
            #expect(isRefusedOrSame(shorter), "without byte \(index)")
            count += 1
        }
        #expect(count >= 20 * written.count)
    }

    @Test("is rejected if it is truncated or repeated")
    func truncated() throws {
        let written = try testRing().encoded
        for count in written.indices.dropLast() {
            #expect(isRefused(Array(written[..<count])), "\(count) bytes")
            #expect(isRefused(Array(written[count...].dropFirst())), "without \(count) bytes")
        }
        #expect(isRefused(written + written))
        #expect(written.count >= 300)
    }

    @Test("is accepted as vaults, editors and Windows save it")
    func savedAgain() throws {
        let ring = try testRing(2)
        let text = String(decoding: ring.encoded, as: UTF8.self)
        let utf16: [UInt8] = [0xff, 0xfe] + text.utf8.flatMap { [$0, 0] }
        let saved = [
            text + "\n", String(text.dropLast()), text.replacing("\n", with: "\r\n"),
            text.replacing("\n", with: "\r"), "\u{feff}" + text, text.replacing("\n", with: " \n"),
            text.replacing("\n", with: "\n\n"), "\n  " + text.replacing("\n", with: "\n  "),
            text.replacing(" ", with: "\t"),
        ]
        for bytes in saved.map({ Array($0.utf8) }) + [utf16] {
            #expect(try KeyRing(decoding: bytes) == ring)
        }
    }

    @Test(
        "never leads to an error that suggests new keys: old ones may be in use"
    )
    func noNewKeys() {
        let errors: [KeyRingError] = [
            .missingHeader, .unknownFormat(2), .tooLong,
            .invalidLine(2),
            .keyIDMismatch(line: 3), .repeatedKey(entry(1).id, line: 4), .tooManyKeys,
            .activeMissing(entry(1).id), .truncated, .textAfterChecksum(line: 5),
            .checksumMismatch,
        ]
        for error in errors { #expect(!"\(error)".contains("keys new"), "\(error)") }
        let missing = "\(KeySourceError.missingFile("keys"))"
        #expect(missing.contains("Only for a cluster that never held data, run: holdfast keys new"))
    }

    @Test("is rejected with invalid lines, even if the checksum matches")
    func wrongLines() throws {
        let good = lines(try testRing(2))
        let (title, active, first, second) = (good[0], good[1], good[2], good[3])
        let (firstID, strangerID) = (entry(1).id, entry(9).id)
        let swapped = first.replacing(firstID.description, with: entry(2).id.description)
        let spaced = first.replacing(" ", with: "  ")
        let cases: [([String], KeyRingError)] = [
            ([], .missingHeader),
            (["holdfast log", active, first, second], .missingHeader),
            (["holdfast keys x", active, first, second], .missingHeader),
            (["holdfast keys 2", active, first, second], .unknownFormat(2)),
            ([title], .invalidLine(2)),
            ([title, first, second], .invalidLine(2)),
            ([title, "active x", first, second], .invalidLine(2)),
            ([title, active], .activeMissing(firstID)),
            ([title, "active \(strangerID)", first, second], .activeMissing(strangerID)),
            ([title, active, first, second, first], .repeatedKey(firstID, line: 5)),
            ([title, active, swapped, second], .keyIDMismatch(line: 3)),
            ([title, active + " ", first, second], .checksumMismatch),
            ([title, active, "", first, second], .checksumMismatch),
            ([title, active, spaced, second], .checksumMismatch),
        ]
        for (lines, error) in cases {
            #expect(throws: error) { _ = try KeyRing(decoding: text(lines)) }
        }
        #expect(cases.count >= 14)
        #expect(throws: KeyRingError.textAfterChecksum(line: 6)) {
            _ = try KeyRing(decoding: text(good) + Array("done\n".utf8))
        }
        #expect(throws: KeyRingError.truncated) {
            _ = try KeyRing(decoding: Array((good.joined(separator: "\n") + "\n").utf8))
        }
    }

    @Test("is rejected with an invalid key line, and the error has its number")
    func wrongKeys() throws {
        let good = lines(try testRing(2))
        let key = good[2]
        let wrong = [
            "key", "crc32c 00000000", String(key.dropLast()), String(key.dropLast(2)), key + "0",
            key + "00", key + " more", key.uppercased(), key.replacing("T", with: " "),
            key.replacing("2026-11-27", with: "2026-02-30"), key.replacing("key ", with: "keys "),
            key.replacing("key ", with: "key x"), String(decoding: [0xff, 0x78], as: UTF8.self),
        ]
        for line in wrong {
            #expect(throws: KeyRingError.invalidLine(5), "\(line)") {
                _ = try KeyRing(decoding: text(good + [line]))
            }
        }
        #expect(wrong.count >= 13)
    }

    @Test("has a maximum length and number of keys")
    func bounds() throws {
        var more = lines(try testRing(64))
        more += lines(KeyRing(entry(65))).suffix(1)
        #expect(throws: KeyRingError.tooManyKeys) { _ = try KeyRing(decoding: text(more)) }
        let long = [UInt8](repeating: UInt8(ascii: "\n"), count: 16 * 1024 + 1)
        #expect(throws: KeyRingError.tooLong) { _ = try KeyRing(decoding: long) }
        #expect(throws: KeyRingError.missingHeader) {
            _ = try KeyRing(decoding: Array(long.dropFirst()))
        }
    }

    @Test("never traps, whatever the bytes are")
    func noise() throws {
        var random = SeededRandom(23)
        let good = lines(try testRing())
        var count = 0
        for _ in 0..<500 {
            let length = random.below(400)
            let noise = random.bytes(length)
            #expect(isRefused(noise))
            // Random lines of a ring: only the complete ring is accepted.
            let lineCount = random.below(7)
            var picked = (0..<lineCount).map { _ in good[random.below(good.count)] }
            if random.chance(50) { picked.append(String(decoding: noise, as: UTF8.self)) }
            let bytes = text(picked)
            if let ring = try? KeyRing(decoding: bytes) {
                #expect(ring.encoded == bytes)
            } else {
                count += 1
            }
        }
        #expect(count >= 400)
    }

    @Test("that is rejected never gets a key into an error")
    func silence() throws {
        let written = try testRing(2).encoded
        var errors: Set<KeyRingError> = []
        var count = 0
        for index in written.indices {
            for byte in Array("0f \n".utf8) where byte != written[index] {
                var changed = written
                changed[index] = byte
                do {
                    _ = try KeyRing(decoding: changed)
                } catch {
                    errors.insert(error)
                    count += 1
                }
            }
        }
        #expect(count >= 3 * written.count)
        #expect(errors.count >= 6)
        let said = errors.flatMap { texts(of: $0) }
        #expect(leaks(of: keyBytes(1), in: said).isEmpty)
        #expect(leaks(of: keyBytes(2), in: said).isEmpty)
    }

    private func isRefused(_ bytes: [UInt8]) -> Bool {
        do {
            _ = try KeyRing(decoding: bytes)
            return false
        } catch {
            return true
        }
    }
}
