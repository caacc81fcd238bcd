import HoldfastWire
import Testing

@Suite("Error replies")
struct ErrorReplyTests {
    /// Released clients and nodes read these texts, so they cannot change.
    @Test("the texts that state an effect are those of the releases")
    func released() {
        let lost = ErrorReply.unknown("no quorum answered in time")
        #expect(lost.text == "UNAVAILABLE no quorum answered in time; the outcome is unknown")
        #expect(lost.effect == .unknown)
        let noLeader = ErrorReply.noLeader("for slot 7")
        #expect(noLeader.text == "UNAVAILABLE no leader for slot 7; nothing was done")
        #expect(noLeader.effect == .notDone && noLeader.failure == .noLeader)
        let part = ErrorReply.unknown("not all groups have answered", detail: noLeader.cause)
        #expect(part.text.hasSuffix("unknown (UNAVAILABLE no leader for slot 7)"))
        #expect(part.effect == .unknown && part.failure == .unknown)
    }

    @Test("a request that an error quotes cannot change its effect")
    func quoted() {
        let error = ErrorReply("ERR unknown command 'the outcome is unknown'")
        #expect(error.effect == .notDone && error.isUnknownCommand)
    }

    @Test("MOVED is read as it is written, and not if it is malformed")
    func moved() throws {
        let redirect = try #require(
            ErrorReply.moved(slot: 16_383, host: "::1", port: 7101).redirect
        )
        #expect(redirect == (16_383, "::1:7101"))
        for text in ["", "MOVED", "MOVED 1", "MOVED 16384 a:1", "MOVED x a:1", "ASK 1 a:1"] {
            #expect(ErrorReply(text).redirect == nil, "\(text)")
        }
    }

    @Test("the code ends at the first space, even before a combining mark")
    func words() {
        #expect(ErrorReply("NOAUTH \u{301}x").code == "NOAUTH")
        #expect(ErrorReply("NOAUTH").isDenial && ErrorReply("NOAUTH").message.isEmpty)
        #expect(!ErrorReply("ERR NOAUTH").isDenial && ErrorReply("").code.isEmpty)
    }
}

@Suite("The syntax of commands")
struct CommandSyntaxTests {
    @Test(
        "arity and key positions follow from the syntax",
        arguments: [
            ("DBSIZE", [1, 0, 0, 0]), ("GET key", [2, 1, 1, 1]), ("DEL key...", [-2, 1, -1, 1]),
            ("SET key value [NX|XX]", [-3, 1, 1, 1]), ("MSET <key value>...", [-3, 1, -1, 2]),
            ("RENAME key key", [3, 1, 2, 1]), ("A B name <ADD hash|DROP <OLD|NEW>>", [5, 0, 0, 0]),
            ("A name <ADD hash|DROP>", [-3, 0, 0, 0]),
            ("SESSION EVENTS * [COUNT n]", [-3, 0, 0, 0]),
        ]
    )
    func numbers(text: String, expected: [Int]) {
        let syntax = CommandSyntax(text)
        #expect(
            [
                syntax.shape.arity, syntax.shape.keys.first, syntax.shape.keys.last,
                syntax.shape.keys.step,
            ] == expected
        )
    }

    @Test("a repeated key needs the arguments that go with it")
    func pairs() {
        let shape = CommandSyntax("MSET <key value>...").shape
        #expect((1...6).filter(shape.allows) == [3, 5])
    }

    @Test("a keyword belongs to the arguments that follow it")
    func keywords() {
        let arguments = CommandSyntax("A [MAX count <X|Y>] [SET <field value>...] [WAIT]").arguments
        #expect(arguments.map(\.keyword) == ["MAX", "SET", "WAIT"])
        #expect(arguments.map(\.kind) == [.block, .block, .keyword])
        #expect(arguments.map(\.isRepeated) == [false, true, false])
        #expect(arguments[0].parts.map(\.kind) == [.string, .oneof])
    }
}
