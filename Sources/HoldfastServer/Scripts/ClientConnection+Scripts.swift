// Serves EVAL and SCRIPT at the client's node: checks the setting `scripts`, finds the sources, and
// sends the program to its group.

import ClusterConfig
import Commands
import HoldfastWire
import NIOConcurrencyHelpers
import Scripting

/// The sources that this node has seen, by their sums. Clients repeat a forgotten one with EVAL.
struct ScriptCache: Sendable {
    private(set) var sources: [String: [UInt8]] = [:]
    private var bytes = 0

    mutating func add(_ script: Script) {
        guard sources[script.sum] == nil else { return }
        bytes += script.source?.count ?? 0
        while sources.count >= Limits.cachedScriptsMax || bytes > Limits.cachedScriptBytesMax,
            let any = sources.keys.randomElement()
        {
            bytes -= sources.removeValue(forKey: any)?.count ?? 0
        }
        sources[script.sum] = script.source
    }
}

extension ClientConnection {
    private var cache: NIOLockedValueBox<ScriptCache> { reactor.node.scripts }
    private var rule: ScriptRule { reactor.node.configuration.scripts }

    func start(_ command: ScriptCommand) throws(ErrorReply) {
        switch command {
        case .run(let script): run(try Program(script, in: scope)) { $0 }
        case .load(let script):
            try rule.check(script)
            try Lua.check(script)
            run(script.load) { $0 }
        case .exists(let sums):
            run(Script.lookup(sums)) { [cache] reply in
                guard case .array(let sources) = reply else { return reply }
                return .array(
                    zip(sums, sources).map { sum, source in
                        .integer(
                            source != .null || cache.withLockedValue { $0.sources[sum] != nil }
                                ? 1 : 0
                        )
                    }
                )
            }
        case .flush:
            cache.withLockedValue { $0 = ScriptCache() }
            run(Script.flush) { $0 }
        }
    }

    /// Runs a program for the request in front. `finish` makes the client's reply, also of an
    /// error.
    func run(_ program: Program, then finish: @escaping (RESPValue) -> RESPValue) {
        var program = program
        do {
            for index in program.scripts.indices { try resolve(&program.scripts[index].script) }
        } catch {
            return answerFront(finish(RESPValue(error)))
        }
        let missing = program.scripts.indices.filter { program.scripts[$0].script.source == nil }
        guard !missing.isEmpty else {
            return run(program.operation) { [unowned self] reply in
                noteCause(in: reply, to: program)
                return finish(program.unwrapping(reply))
            }
        }
        run(Script.lookup(missing.map { program.scripts[$0].script.sum })) { [unowned self] reply in
            guard case .array(let sources) = reply, sources.count == missing.count else {
                return finish(reply)
            }
            for (index, source) in zip(missing, sources) {
                guard case .bulk(let text) = source,
                    Script.sum(of: Array(text)) == program.scripts[index].script.sum
                else { return finish(RESPValue(.noScript)) }
                program.scripts[index].script.source = Array(text)
            }
            run(program, then: finish)
            return nil
        }
    }

    /// Adds a known source to a script, or remembers a new one that compiles.
    private func resolve(_ script: inout Script) throws(ErrorReply) {
        try rule.check(script)
        if let known = cache.withLockedValue({ $0.sources[script.sum] }) {
            script.source = script.source ?? known
        } else if script.source != nil {
            try Lua.check(script)
            cache.withLockedValue { $0.add(script) }
        }
    }
}

extension ScriptRule {
    func check(_ script: Script) throws(ErrorReply) {
        switch self {
        case .on: break
        case .off: throw ErrorReply("NOPERM this node runs no scripts ('scripts: off')")
        case .listed(let sums):
            guard !sums.contains(script.sum) else { return }
            throw ErrorReply("NOPERM the script \(script.sum) is not in 'listed-scripts'")
        }
    }
}
