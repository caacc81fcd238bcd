// Tests input that the store did not create: cookies of other applications, damaged ids and long
// keys. Also tests truncating text.

import HoldfastWire
import StateMachine
import Testing

@testable import Commands

@Suite("Foreign text")
struct ForeignTextTests {
    private func absent(_ words: [String]) throws -> RESPValue? {
        let frame = RequestFrame(arguments: words.map { Array($0.utf8) })
        guard case .local(.reply(let reply)) = try read(frame) else { return nil }
        return reply
    }

    private static var cookies: [String] {
        let secrets = PlainSecrets()
        let id = secrets.mint(slot: 7).text
        return [
            "", "foobar", "s%3AXyz.abc", "26fd1c2e0e5a4e1f9c5f8a0b5c", "\(id) ", "\"\(id)\"",
            String(id.dropLast()), id + "A", id.lowercased(), "\u{0}",
            String(repeating: "é", count: 5_000),
        ]
    }

    @Test("a text that cannot be a session id is an unknown session", arguments: cookies)
    func cookie(text: String) throws {
        for command in ["VALIDATE", "RENEW", "ROTATE"] {
            #expect(try absent(["SESSION", command, text]) == .unknownSession, "\(command)")
        }
        #expect(try absent(["SESSION", "REVOKE", text]) == .integer(0))
        let fields = [
            ["GET"], ["SET", "f", "v"], ["UNSET", "f"], ["TAKE", "f"], ["LOCK", "1000"],
            ["UNLOCK", "1"], ["CHALLENGE"],
        ]
        for words in fields {
            let line = ["SESSION", words[0], text] + words.dropFirst()
            #expect(try absent(line) == .null, "\(words[0])")
        }
    }

    @Test("a key that is too long to be stored does not exist")
    func longKey() throws {
        let key = String(repeating: "k", count: RequestBounds.keyBytesMax + 1)
        let replies: [(String, RESPValue)] = [
            ("GET", .null), ("GETDEL", .null), ("GETEX", .null), ("STRLEN", .integer(0)),
            ("DEL", .integer(0)), ("EXISTS", .integer(0)), ("PERSIST", .integer(0)),
            ("TTL", .integer(-2)), ("TYPE", .status("none")),
        ]
        for (command, reply) in replies {
            #expect(try absent([command, key]) == reply, "\(command)")
        }
        #expect(try absent(["EXPIRE", key, "60"]) == .integer(0))
        #expect(refusal("MGET a \(key)") == "ERR key is longer than 4096 bytes")
    }

    @Test("text is truncated between characters, and invalid UTF-8 at the limit")
    func cut() {
        let text = "aé€😀"
        let ends = [0, 1, 3, 6, 10]
        let bytes = Array(text.utf8)[...]
        for count in 0...12 {
            let whole = ends.last { $0 <= count } ?? 0
            #expect(bytes.prefix(utf8Bytes: count).count == whole, "\(count)")
        }
        let noText = [UInt8](repeating: 0x80, count: 9)[...]
        #expect(noText.prefix(utf8Bytes: 5).count == 5)
    }

    @Test("a long user agent stays valid UTF-8")
    func agent() throws {
        let agent = "M" + String(repeating: "é", count: 700)
        let login = frame("SESSION", "CREATE", "bob", "AGENT", agent)
        guard case .keyed(let operation) = try read(login),
            case .write(.create(let create), _) = operation.action
        else {
            Issue.record("a create creates")
            return
        }
        #expect(create.agent.count == 1_023)
        #expect(String(validating: create.agent, as: UTF8.self) != nil)
    }
}

@Suite("Commands that clients send first")
struct GreetingTests {
    @Test(
        "HELP shows the subcommands with their arguments",
        arguments: CommandTable.all.filter { !$0.subcommands.isEmpty }.map(\.name)
    )
    func help(name: String) throws {
        guard case .local(.reply(.array(let lines))) = try read(frame(name, "help")) else {
            Issue.record("\(name) HELP is not parsed as help")
            return
        }
        let spec = try #require(CommandTable.all.first { $0.name == name })
        for leaf in spec.leaves {
            #expect(lines.contains(.status(String(leaf.row.syntax.text.dropFirst(name.count + 1)))))
        }
    }

    @Test("COMMAND DOCS has arguments, and only one level of subcommands, as redis-cli needs")
    func docs() throws {
        func find(_ path: String...) -> RESPValue? {
            path.reduce(CommandQuery.docs([]).reply) { value, name in
                guard case .map(let pairs)? = value else { return nil }
                return pairs.first { $0.hasKey(name) }?.value
            }
        }
        let id = RESPValue.map([
            .init("name", .text("id")), .init("type", .text("string")),
        ])
        #expect(find("session", "subcommands", "session|challenge", "arguments") == .array([id]))
        let list = try #require(find("session", "subcommands", "session|list"))
        #expect(
            CommandQuery.docs(["SESSION|list", "none"]).reply == .map([.init("session|list", list)])
        )
        #expect(CommandQuery.info(["client|id"]).reply != .array([.null]))
        #expect(find("holdfast", "subcommands", "holdfast|policy", "arguments") != nil)
        #expect(find("holdfast", "subcommands", "holdfast|policy", "subcommands") == nil)
    }

    @Test("AUTH and HELLO are parsed with and without a user")
    func users() throws {
        guard case .local(.authenticate(let named)) = try read(frame("AUTH", "bob", "secret")),
            case .local(.authenticate(let unnamed)) = try read(frame("AUTH", "secret")),
            case .local(.hello(let hello)) = try read(frame("HELLO", "3", "AUTH", "default", "x"))
        else {
            Issue.record("they are read as something else")
            return
        }
        #expect(named.user == Array("bob".utf8) && named.password == Array("secret".utf8))
        #expect(unnamed.user == nil && unnamed.password == Array("secret".utf8))
        #expect(hello.credentials?.user == Array("default".utf8))
        #expect(refusal("AUTH a b c") == "ERR syntax error")
    }
}
