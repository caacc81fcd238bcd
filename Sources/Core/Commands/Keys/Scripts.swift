// EVAL and SCRIPT. The client's node finds a script's text, so that the leader needs no cache and a
// new leader causes no NOSCRIPT. SCRIPT LOAD stores texts in group 0: behind a balancer, the load
// and the call reach different nodes.

package import HoldfastWire
import Keyspace
import StateMachine

/// One call of a script.
package struct Script: Sendable {
    /// SHA-1 of the source, in lower case.
    package var sum: String
    /// `nil` until the source of an EVALSHA is found.
    package var source: [UInt8]? { didSet { honorFlags() } }
    /// KEYS, followed by ARGV.
    package var values: [ArraySlice<UInt8>] = []
    package var keyCount = 0
    /// Whether the command, such as EVAL_RO, or the flag `no-writes` forbids writes.
    package var isReadOnly: Bool

    package init(sum: String, source: [UInt8]? = nil, isReadOnly: Bool = false) {
        (self.sum, self.source, self.isReadOnly) = (sum, source, isReadOnly)
        honorFlags()
    }

    /// A script with invalid flags does not compile, so it cannot write either.
    private mutating func honorFlags() {
        if (try? flags())?.contains(.noWrites) == true { isReadOnly = true }
    }

    /// Maximum length of a source, which is compiled for each run. Middlewares' have under 4 KiB.
    static let bytesMax = 64 * 1024

    package var keys: ArraySlice<ArraySlice<UInt8>> { values.prefix(keyCount) }

    /// Returns the read of these scripts from group 0. Its reply has a text or a null for each.
    package static func lookup(_ sums: [String]) -> KeyedOperation { atGroupZero(["MGET"] + sums) }

    package static var flush: KeyedOperation { atGroupZero(["FLUSHDB"]) }

    /// Returns the write that stores this script. Its reply is the sum.
    func load(for owner: ApplicationID) -> KeyedOperation {
        Self.atGroupZero(["SCRIPT.OF", sum], [(source ?? [])[...], [owner.number]])
    }

    private static func atGroupZero(_ words: [String], _ more: [ArraySlice<UInt8>] = [])
        -> KeyedOperation
    {
        guard var call = Call(words.map { ArraySlice($0.utf8) } + more) else {
            preconditionFailure("no such command")
        }
        call.database = Database.scripts
        return .pinned(to: 0, Action(call))
    }
}

extension Script {
    /// The flags of Redis 7. Only `no-writes` has an effect.
    package enum Flag: String {
        case noWrites = "no-writes"
        case allowOutOfMemory = "allow-oom"
        case allowStale = "allow-stale"
        case noCluster = "no-cluster"
        case allowCrossSlotKeys = "allow-cross-slot-keys"
    }

    /// Returns the flags in a first line such as `#!lua flags=a,b`; `nil` without such a line.
    package func flags() throws(ErrorReply) -> Set<Flag>? {
        guard let source, source.starts(with: "#!".utf8) else { return nil }
        guard let end = source.prefix(Self.flagBytesMax).firstIndex(of: UInt8(ascii: "\n")) else {
            throw ErrorReply("ERR Invalid script shebang")
        }
        // Redis allows quotes, and no valid word contains a space.
        let words = source[..<end].filter { !"\"'".utf8.contains($0) }
            .split { " \t\r".utf8.contains($0) }
        func text(_ word: ArraySlice<UInt8>) -> String { String(decoding: word, as: UTF8.self) }
        guard words[0].elementsEqual("#!lua".utf8) else {
            throw ErrorReply("ERR Unexpected engine in script shebang: \(text(words[0]))")
        }
        var flags: Set<Flag> = []
        for word in words.dropFirst() {
            guard word.starts(with: "flags=".utf8) else {
                throw ErrorReply("ERR Unknown lua shebang option: \(text(word))")
            }
            let names = word.dropFirst("flags=".utf8.count)
            if names.isEmpty { continue }
            for name in names.split(separator: UInt8(ascii: ","), omittingEmptySubsequences: false)
            {
                guard let flag = Flag(rawValue: text(name)) else {
                    throw ErrorReply("ERR Unexpected flag in script shebang: \(text(name))")
                }
                flags.insert(flag)
            }
        }
        return flags
    }

    /// Maximum length of the line of flags, which is parsed outside the script's time. All flags
    /// together take under 100 bytes.
    private static let flagBytesMax = 1_024
}

package enum ScriptCommand: Sendable {
    case run(Script)
    case load(Script)
    case exists([String])
    case flush
}

extension CommandTable {
    private static func eval(_ start: String, _ summary: String, flags: String = "") -> CommandRow {
        .init(
            "\(start) numkeys [argument...]",
            summary,
            .app,
            scope: .database,
            tariff: .commands,
            RequestReader.eval,
            flags: flags
        )
    }

    static let scripts: [CommandRow] = [
        eval("EVAL script", "Runs a Lua script."),
        eval("EVALSHA sha1", "Runs a script that was loaded or run before."),
        eval("EVAL_RO script", "Runs a script that may only read.", flags: "readonly"),
        eval("EVALSHA_RO sha1", "Runs a known script that may only read.", flags: "readonly"),
        .init(
            "SCRIPT subcommand [argument...]",
            "Manages the known scripts.",
            .app,
            scope: .shared,
            tariff: .arguments
        ),
        .init(
            "SCRIPT LOAD script",
            "Stores a script for all nodes, and returns its SHA-1 sum.",
            .app,
            RequestReader.loadScript
        ),
        .init(
            "SCRIPT EXISTS sha1...",
            "Returns whether each script is known.",
            .app,
            RequestReader.findScripts
        ),
        .init(
            "SCRIPT FLUSH [ASYNC|SYNC]",
            "Forgets the loaded scripts, and those that this node has run.",
            .app,
            scope: .cluster,
            local: .script(.flush)
        ),
        .init(
            "SCRIPT KILL",
            "Fails, because no script runs for long.",
            .app,
            local: .reply(.error("NOTBUSY No scripts in execution right now."))
        ),
    ]
}

extension RequestReader {
    func eval(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let keyCount = try integer(frame, 2)
        guard keyCount >= 0 else { throw ErrorReply("ERR Number of keys can't be negative") }
        guard keyCount <= frame.count - 3 else {
            throw ErrorReply("ERR Number of keys can't be greater than number of args")
        }
        guard frame.count <= KeyspaceLimits.keysPerCall else { throw .largeTransaction }
        let hasSource = frame.equals(0, "EVAL") || frame.equals(0, "EVAL_RO")
        var script = hasSource ? try script(frame, 1) : Script(sum: sum(frame, 1))
        (script.values, script.keyCount) = (
            (3..<frame.count).map { frame.bytes($0)[...] }, Int(keyCount)
        )
        if frame.equals(0, "EVAL_RO") || frame.equals(0, "EVALSHA_RO") { script.isReadOnly = true }
        return .local(.script(.run(script)))
    }

    func loadScript(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        .local(.script(.load(try script(frame, 2))))
    }

    func findScripts(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        guard frame.count <= 1_000 else { throw ErrorReply("ERR too many scripts in one command") }
        return .local(.script(.exists((2..<frame.count).map { sum(frame, $0) })))
    }

    private func script(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> Script {
        guard frame.byteCount(index) <= Script.bytesMax else {
            throw ErrorReply("ERR the script is longer than \(Script.bytesMax) bytes")
        }
        let source = frame.bytes(index)
        return Script(sum: secrets.sum(ofScript: source), source: source)
    }

    /// One byte more than a sum has, so that a longer text matches none.
    private func sum(_ frame: RequestFrame, _ index: Int) -> String {
        Self.excerpt(frame, index, 41).lowercased()
    }
}

extension ErrorReply {
    package static let noScript = ErrorReply("NOSCRIPT No matching script. Please use EVAL.")
}
