// How a node and a proxy learn what another node's error means.

import Bytes
import Commands
import HoldfastWire
import RaftCore
import StateMachine
import Testing

@testable import Requests

@Suite("Codes of errors")
struct ErrorCodeTests {
    private let host = IdleHost()

    private func failure(of error: ErrorReply) -> ErrorReply.Failure? {
        guard case .failed(let error) = StepResult(leaderReply: RESPValue(error)) else {
            return nil
        }
        return error.failure
    }

    @Test("the code decides, whatever the text is")
    func codes() {
        let failures: [ErrorReply.Failure] = [
            .moved, .noLeader, .recalled, .early, .unnumbered, .unconfirmed, .removed,
            .unavailable, .oldLevel, .refused, .unknown,
        ]
        let texts = ["ERR a", ErrorReply.recalled.text, "ERR b [holdfast:early]", ""]
        for error in texts.map(ErrorReply.init) {
            for each in failures {
                let sent = error.marked(each).withCode(isDecided: false)
                #expect(failure(of: sent) == each)
                #expect(StepResult(leaderReply: RESPValue(sent)).reply == RESPValue(error))
            }
            let decided = RESPValue(error.withCode(isDecided: true))
            #expect(StepResult(leaderReply: decided) == .value(RESPValue(error)))
        }
    }

    @Test("the errors of the previous release keep their meanings")
    func previousRelease() {
        let failures: [String: ErrorReply.Failure?] = [
            "MOVED 1 host:7101": .moved,
            "UNAVAILABLE no leader for slot 1; nothing was done": .noLeader,
            "UNAVAILABLE no leader on a closing connection; nothing was done": .recalled,
            "UNAVAILABLE an earlier write has not been executed; nothing was done": .early,
            "UNAVAILABLE the cluster cannot number this write; nothing was done": .unnumbered,
            "UNAVAILABLE this node was removed from the cluster, connect to another one; "
                + "nothing was done": .removed,
            "UNAVAILABLE no quorum answered in time; the outcome is unknown": .unknown,
            "UNAVAILABLE the connection is closing, and the refresh token is not the newest; "
                + "nothing was done. Keep the connection open until the reply, or add CONFIRMED":
                .unconfirmed,
            "OOM the memory is full; nothing was done": .refused,
            "ERR syntax error": nil, "UNAVAILABLE from a script": nil,
        ]
        for (text, expected) in failures { #expect(failure(of: ErrorReply(text)) == expected) }
    }

    @Test("only a node at the latest level, and a proxy that asks, get a code")
    func receivers() throws {
        func hasCode(name: String? = nil, wantsCode: Bool? = nil) throws -> Bool {
            let port: ClientPort = wantsCode == nil ? .cluster : .standalone
            let principal = Principal(.keys, at: port, isLocal: true)
            let client = ClientState(principal, ClientOrigin(), host.view, host)
            client.greeted(as: name.map { Array($0.utf8) })
            var envelope = Envelope(.init(sender: 1, number: 1, oldest: 1, lane: 1), seededBy: nil)
            envelope.wantsCode = wantsCode == true
            let prefix = wantsCode == nil ? [] : envelope.onceArguments
            let frame = RequestFrame(arguments: prefix + [Array("NOSUCH".utf8)])
            let admission = client.admit(frame, readAt: 0, now: .zero) { _, _ in .null }
            guard case .refuse(let error, _) = admission else { throw ErrorReply.syntax }
            return error.withoutCode.error != error
        }
        #expect(try !hasCode(name: NodeNames.forwarder))
        host.view.level = .latest
        #expect(try hasCode(name: NodeNames.forwarder) && hasCode(wantsCode: true))
        #expect(try !hasCode() && !hasCode(name: NodeNames.probe) && !hasCode(wantsCode: false))
    }
}
