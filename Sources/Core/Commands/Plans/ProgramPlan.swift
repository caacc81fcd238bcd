// The plans of EXEC, EVAL and SCRIPT. A program first fetches from group 0 the sources that this
// node does not know, and then goes to its own group.

package import HoldfastWire
package import StateMachine

/// The scripts that a node knows, and those that it may run.
package protocol ScriptSources: AnyObject {
    /// Throws if the script is not allowed, or does not compile.
    func check(_ script: Script) throws(ErrorReply)
    /// Does the same. Adds a known source to the script, or remembers a new one.
    func resolve(_ script: inout Script) throws(ErrorReply)
    func contains(_ sum: String) -> Bool
    func removeAll()
}

package final class ProgramPlan: Plan {
    private var program: Program
    /// `nil` for a script alone.
    private let transaction: ClientTransaction?
    private let sources: any ScriptSources
    private let secrets: any SessionSecrets
    /// The positions of the scripts whose sources are being fetched.
    private var missing: [Int] = []
    /// Whether an earlier attempt of the request may have run.
    private let isRepeat: Bool

    package init(
        _ program: Program,
        of transaction: ClientTransaction?,
        _ sources: any ScriptSources,
        _ secrets: any SessionSecrets,
        isRepeat: Bool = false
    ) {
        self.isRepeat = isRepeat
        self.program = program
        self.transaction = transaction
        self.sources = sources
        self.secrets = secrets
    }

    package func start() -> PlanMove {
        do {
            for index in program.scripts.indices {
                try sources.resolve(&program.scripts[index].script)
            }
        } catch {
            return .reply(forClient(RESPValue(error)))
        }
        missing = program.scripts.indices.filter { program.scripts[$0].script.source == nil }
        guard !missing.isEmpty else { return .run(program.operation) }
        return .run(Script.lookup(missing.map { program.scripts[$0].script.sum }))
    }

    package func next(after reply: RESPValue, toStep number: Int) -> PlanMove {
        guard !missing.isEmpty else { return finish(with: reply) }
        guard case .array(let texts) = reply, texts.count == missing.count else {
            return .reply(forClient(reply))
        }
        for (index, text) in zip(missing, texts) {
            guard case .bulk(let source) = text,
                secrets.sum(ofScript: Array(source)) == program.scripts[index].script.sum
            else { return refuseUnknownScript() }
            program.scripts[index].script.source = Array(source)
        }
        return start()
    }

    private func refuseUnknownScript() -> PlanMove {
        guard isRepeat else { return .reply(forClient(RESPValue(.noScript))) }
        missing = []
        return .run(LoggedRefusal.noScript.step(for: program))
    }

    private func finish(with reply: RESPValue) -> PlanMove {
        let own = program.unwrapping(reply)
        guard let error = own.asError else { return .reply(forClient(own)) }
        guard reply.asError != nil else { return .fail(forClient(own), label: ErrorLabel.script) }
        // EXEC reports a full memory as EXECABORT, which raises no alert.
        return error.code == "OOM"
            ? .fail(forClient(own), label: error.code) : .reply(forClient(own))
    }

    private func forClient(_ reply: RESPValue) -> RESPValue {
        transaction?.reply(with: reply) ?? reply
    }
}

extension ScriptCommand {
    package func plan(
        in scope: KeyScope,
        owner: ApplicationID,
        _ sources: any ScriptSources,
        _ secrets: any SessionSecrets,
        isRepeat: Bool = false
    ) throws(ErrorReply) -> any Plan {
        switch self {
        case .run(let script):
            let program = try Program(script, in: scope)
            return ProgramPlan(program, of: nil, sources, secrets, isRepeat: isRepeat)
        case .load(let script):
            try sources.check(script)
            return MappedStep(script.load(for: owner))
        case .exists(let sums):
            return MappedStep(Script.lookup(sums)) { reply in
                guard case .array(let stored) = reply else { return reply }
                return .array(
                    zip(sums, stored).map { .integer($1 != .null || sources.contains($0) ? 1 : 0) }
                )
            }
        case .flush:
            sources.removeAll()
            return MappedStep(Script.flush)
        }
    }
}
