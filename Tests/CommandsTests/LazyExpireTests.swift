// Tests which refreshes of a timeout need no write.

import Commands
import HoldfastWire
import Testing

@Suite("An EXPIRE with slack")
struct LazyExpireTests {
    private let reader = RequestReader(secrets: PlainSecrets(), bounds: .init(valueBytesMax: 100))

    private func lazy(_ text: String) throws -> LazyExpire? {
        let words = text.split(separator: " ").map { Array($0.utf8) }
        let frame = RequestFrame(arguments: words)
        return LazyExpire(
            frame,
            of: try reader.command(frame),
            in: KeyScope(),
            reader,
            slackMax: 60_000
        )
    }

    @Test(
        "options, invalid timeouts and very short ones are left alone",
        arguments: [
            "EXPIRE k 100 NX", "EXPIRE k 0", "EXPIRE k -5", "EXPIRE k x", "PEXPIRE k 15",
            "EXPIREAT k 2000000000", "EXPIRE k 9223372036854775807", "SET k 100",
        ]
    )
    func plain(text: String) throws { #expect(try lazy(text) == nil) }

    @Test(
        "the key lives as long as requested, and at most a sixteenth or the setting longer",
        arguments: [
            ("expire k 1800", 1_800_000, 1_860_000), ("PEXPIRE k 1600", 1_600, 1_700),
        ] as [(String, Int64, Int64)]
    )
    func window(text: String, least: Int64, most: Int64) throws {
        let expire = try #require(try lazy(text))
        // A write replies with the timeout that it sets.
        func reply(after timeToLive: RESPValue) -> RESPValue {
            expire.run { $0.isWrite ? .integer($0.frame?.integer(2) ?? 0) : timeToLive }
        }
        let replies = [-2, -1, least - 1, least, most, most + 1].map {
            reply(after: .integer($0))
        }
        #expect(
            replies == [least < 10_000 ? most : 0, most, most, 1, 1, most].map(RESPValue.integer)
        )
        #expect(reply(after: .error("UNAVAILABLE x")) == .error("UNAVAILABLE x"))
    }
}
