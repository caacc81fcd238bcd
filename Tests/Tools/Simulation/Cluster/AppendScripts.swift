// Stands in for Lua in a `Cluster`: every script appends its argument to its key. Each node knows
// only the scripts that it has been sent, as the server's `ScriptCache` does.

import Commands
import HoldfastWire
import Keyspace
import NodeCore
import RaftCore
import Replica
import Requests
import Routing
import StateMachine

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

final class AppendScripts: GroupScripts {
    private unowned let group: LocalGroup
    private unowned let core: ReactorCore

    init(_ group: LocalGroup, _ core: ReactorCore) { (self.group, self.core) = (group, core) }

    func holds(_ request: GroupRequest) -> Bool { false }
    func runNext() {}
    func withdraw(_ clients: Set<UInt64>, at reactor: Int) {}

    func add(_ request: GroupRequest) {
        var effects = Transaction()
        guard case .script(let program, let envelope) = request.action,
            let call = Call([ArraySlice("APPEND".utf8)] + program.scripts[0].script.values),
            (try? effects.add(call)) != nil
        else { preconditionFailure("a script has a key and an argument") }
        let command = Command.script(effects, reply: ArraySlice("+OK\r\n".utf8))
        group.requests.submit(
            .write(envelope.map { .forwarded(command, $0.id) } ?? command),
            for: request,
            to: &group.replica,
            into: &group.effects
        )
        core.markDirty(group)
    }

    func receive(_ answer: Answer, _ token: RequestToken, for request: GroupRequest) {
        switch answer {
        case .readable: core.send(Route.hold, to: request.target)
        case .applied(.value(let logged?)):
            core.send(.value(.array([RESPValue(parsing: logged) ?? .null])), to: request.target)
        case .applied(let outcome):
            core.send(StepResult(outcome, reply: outcome.reply), to: request.target)
        default: core.fail(request, with: answer, group)
        }
    }
}
