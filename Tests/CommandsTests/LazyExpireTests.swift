// Tests which refreshes of a timeout need no write.

import Commands
import HoldfastWire
import Testing

@Suite("An EXPIRE with slack")
struct LazyExpireTests {
    private func lazy(_ text: String) -> LazyExpire? {
        let words = text.split(separator: " ").map { Array($0.utf8) }
        return LazyExpire(RequestFrame(arguments: words), slackMax: 60_000)
    }

    @Test(
        "options, invalid timeouts and very short ones are left alone",
        arguments: [
            "EXPIRE k 100 NX", "EXPIRE k 0", "EXPIRE k -5", "EXPIRE k x", "PEXPIRE k 15",
            "EXPIREAT k 2000000000", "EXPIRE k 9223372036854775807", "SET k 100",
        ]
    )
    func plain(text: String) { #expect(lazy(text) == nil) }

    @Test(
        "the key lives as long as requested, and at most a sixteenth or the setting longer",
        arguments: [
            ("expire k 1800", 1_800_000, 1_860_000), ("PEXPIRE k 1600", 1_600, 1_700),
        ] as [(String, Int64, Int64)]
    )
    func window(text: String, least: Int64, most: Int64) throws {
        let expire = try #require(lazy(text))
        #expect(expire.write.integer(2) == most)
        let replies = [-2, -1, least - 1, least, most, most + 1].map {
            expire.reply(after: .integer($0))
        }
        #expect(replies == [.integer(0), nil, nil, .integer(1), .integer(1), nil])
        #expect(expire.reply(after: .error("UNAVAILABLE x")) == .error("UNAVAILABLE x"))
    }
}
