// The sources that this node has seen, by their sums. Clients repeat a forgotten one with EVAL.

import ClusterConfig
import Commands
import HoldfastWire
import NIOConcurrencyHelpers
import Scripting

final class ScriptCache: ScriptSources, Sendable {
    private struct Known: Sendable {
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

    private let known = NIOLockedValueBox(Known())
    private let rule: ScriptRule

    init(_ rule: ScriptRule) { self.rule = rule }

    func check(_ script: Script) throws(ErrorReply) {
        try rule.check(script)
        try Lua.check(script)
    }

    func resolve(_ script: inout Script) throws(ErrorReply) {
        try rule.check(script)
        if let source = known.withLockedValue({ $0.sources[script.sum] }) {
            script.source = script.source ?? source
        } else if script.source != nil {
            try Lua.check(script)
            known.withLockedValue { $0.add(script) }
        }
    }

    func contains(_ sum: String) -> Bool { known.withLockedValue { $0.sources[sum] != nil } }

    func removeAll() { known.withLockedValue { $0 = Known() } }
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
