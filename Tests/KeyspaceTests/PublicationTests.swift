import Testing

@testable import Keyspace

@Suite("Events of keys")
struct PublicationTests {
    @Test(
        "each change has the events of Redis' classes Egx",
        arguments: [
            ("SET a 2; HSET h g 1; DEL none", ""), ("DEL a h", "del a, del h"),
            ("HDEL h f", "del h"),
            ("RENAME a h", "rename_from a, rename_to h"),
            ("SET a 2 PX 5; PERSIST a; PERSIST a", "expire a, persist a"),
            ("PEXPIRE a 0", "del a"), ("SET old 1; DEL old", "expired old, del old"),
            ("PUBLISH c m", "c m"),
        ]
    )
    func events(commands: String, expected: String) {
        var run = Store()
        _ = run("SET a 1; HSET h f 1; SET old 1 PX 1")
        run.pass(1)
        run.keyspace.publications = []
        _ = run(commands)
        let events = run.keyspace.publications?.map {
            String(decoding: $0.channel + [0x20] + $0.message, as: UTF8.self)
        }
        #expect(events?.joined(separator: ", ").replacing("__keyevent@0__:", with: "") == expected)
    }
}
