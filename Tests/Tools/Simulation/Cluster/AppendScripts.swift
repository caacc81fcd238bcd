// Stands in for Lua in a `Cluster`: a script appends its argument to its key, or reads the key.
// Each node knows only the scripts that it has been sent, as the server's `ScriptCache` does.

import Commands
import HoldfastWire
import Keyspace

final class KnownScripts: ScriptSources {
    private var sources: [String: [UInt8]] = [:]

    func check(_ script: Script) {}
    func contains(_ sum: String) -> Bool { sources[sum] != nil }
    func removeAll() { sources = [:] }

    func resolve(_ script: inout Script) {
        script.source = script.source ?? sources[script.sum]
        sources[script.sum] = script.source
    }
}

extension Program {
    func appendOrRead(in sandbox: inout Sandbox) throws(ErrorReply) -> RESPValue {
        let values = scripts[0].script.values
        guard let call = Call([ArraySlice((values.count > 1 ? "APPEND" : "GET").utf8)] + values)
        else { preconditionFailure("a script has a key") }
        return try sandbox.run(call)
    }
}
