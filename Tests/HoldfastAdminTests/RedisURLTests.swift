import HoldfastAdmin
import TestKit
import Testing

@Suite("The address of an import's source")
struct RedisURLTests {
    @Test("each part comes back, whatever characters the login has")
    func parts() throws {
        var random = SeededRandom(1)
        func text() -> [UInt8] {
            (0...random.below(9)).flatMap { _ in
                Character(Unicode.Scalar(UInt8(truncatingIfNeeded: random.next()))).utf8
            }
        }
        func escaped(_ bytes: [UInt8]) -> String {
            bytes.map { ($0 < 16 ? "%0" : "%") + String($0, radix: 16) }.joined()
        }
        for _ in 0..<1_000 {
            let (user, password, port, database) = (
                text(), text(), 1 + random.below(65_535), random.below(99)
            )
            let host = ["cache.example", "[::1]", "127.0.0.1"][random.below(3)]
            let url = try #require(
                RedisURL(
                    "REDISS://\(escaped(user)):\(escaped(password))@\(host):\(port)/\(database)"
                )
            )
            #expect(
                url.user == user && url.password == password && url.database == database
                    && url.usesTLS
            )
            #expect(url.address == "\(host):\(port)")
            _ = RedisURL("redis://" + String(decoding: text(), as: UTF8.self))
        }
    }

    @Test(
        "beside a password from a file, a single word is the user",
        arguments: ["redis://u@h", "redis://u:old@h"]
    )
    func passwordFile(text: String) throws {
        var url = try #require(RedisURL(text))
        url.use(password: "p")
        #expect(url.user == Array("u".utf8) && url.password == Array("p".utf8))
    }

    @Test("an @ in a password needs no escape", arguments: ["redis://:p@ss@h", "redis://p@ss@h/"])
    func plainPassword(text: String) throws {
        let url = try #require(RedisURL(text))
        #expect(
            url.user == nil && url.password == Array("p@ss".utf8) && url.address == "h:6379"
                && url.database == 0
        )
    }

    @Test(
        "anything else is refused",
        arguments: [
            "", "h:6379", "http://h", "redis://", "redis://h:0", "redis://h/x", "redis://h?db=1",
            "redis://:p/w@h", "redis://u:1/2@h", "redis://p#w@h", "redis://h:99999999999999999999",
        ]
    )
    func refused(text: String) { #expect(RedisURL(text) == nil) }
}
