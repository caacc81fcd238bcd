// Records the requests of a `Group`'s clients and their answers. Checks that each request is
// answered at most once, by the node that received it, with an answer that fits the request.

import RaftCore
import Replica
import StateMachine

/// A request's answer, and the state of the node that sent it.
struct Given {
    var answer: Answer
    var node: NodeID
    /// The last entry that the answering node had applied.
    var applied: LogIndex
    /// A copy of the state machine that was or can be read.
    var machine: StateMachine?
}

/// An answer without its associated values, for comparisons.
enum AnswerWord: Hashable {
    case applied, readable, validated, redirect, noLeader, overloaded, noSpace, noMemory
    case levelTooLow, levelUnsupported, refused, unknown
}

struct AnswerBook {
    struct Asked {
        var request: Request
        var node: NodeID
        var given: Given?
        /// Whether its node crashed before it answered, so that the client lost its connection.
        var isCutOff = false
    }

    private(set) var asked: [RequestToken: Asked] = [:]
    /// In the order in which the answers were sent.
    private(set) var order: [RequestToken] = []
    private(set) var failure: String?
    private var lastToken: UInt64 = 0

    subscript(token: RequestToken) -> Given? { asked[token]?.given }

    mutating func ask(_ request: Request, at node: NodeID) -> RequestToken {
        lastToken += 1
        let token = RequestToken(rawValue: lastToken)
        asked[token] = Asked(request: request, node: node)
        return token
    }

    /// The request with a token that `ask` returned.
    func request(_ token: RequestToken) -> Request {
        guard let entry = asked[token] else { preconditionFailure("unknown request") }
        return entry.request
    }

    mutating func record(_ token: RequestToken, _ given: Given) {
        guard let known = asked[token] else { return fail("\(token.rawValue) was never asked") }
        if known.given != nil { fail("\(token.rawValue) is answered twice") }
        if known.isCutOff { fail("\(token.rawValue) is answered by a node that forgot it") }
        if known.node != given.node { fail("\(token.rawValue) is answered by another node") }
        if !Self.fits(given.answer, known.request) {
            fail("\(token.rawValue) got \(given.answer.word), which does not fit its request")
        }
        if case .redirect(given.node) = given.answer {
            fail("node \(given.node.rawValue) redirects to itself")
        }
        asked[token]?.given = given
        order.append(token)
    }

    /// Removes the copy of an answer's state machine after it was checked, to save memory in long
    /// runs.
    mutating func dropMachine(of token: RequestToken) { asked[token]?.given?.machine = nil }

    mutating func crashed(_ node: NodeID) {
        for (token, entry) in asked where entry.node == node && entry.given == nil {
            asked[token]?.isCutOff = true
        }
    }

    /// Requests that were neither answered nor lost in a crash.
    var open: [RequestToken] {
        asked.filter { $0.value.given == nil && !$0.value.isCutOff }.map(\.key)
    }

    func words(_ tokens: [RequestToken]) -> [AnswerWord?] { tokens.map { self[$0]?.answer.word } }

    private static func fits(_ answer: Answer, _ request: Request) -> Bool {
        switch (answer, request) {
        case (.applied, .write), (.readable, .read), (.validated, .validate): true
        case (.applied, _), (.readable, _), (.validated, _): false
        // A read changes nothing, so its outcome is never unknown; a validation may have to log a
        // use.
        case (.unknown, .read): false
        case (.redirect, _), (.noLeader, _), (.overloaded, _), (.noSpace, _), (.noMemory, _),
            (.levelTooLow, .write), (.levelUnsupported, .write), (.refused, .write), (.unknown, _):
            true
        case (.levelTooLow, _), (.levelUnsupported, _), (.refused, _): false
        }
    }

    private mutating func fail(_ message: String) {
        if failure == nil { failure = message }
    }
}

extension Answer {
    var word: AnswerWord {
        switch self {
        case .applied: .applied
        case .readable: .readable
        case .validated: .validated
        case .redirect: .redirect
        case .noLeader: .noLeader
        case .overloaded: .overloaded
        case .noSpace: .noSpace
        case .noMemory: .noMemory
        case .levelTooLow: .levelTooLow
        case .levelUnsupported: .levelUnsupported
        case .refused: .refused
        case .unknown: .unknown
        }
    }

    var outcome: Outcome? {
        guard case .applied(let outcome) = self else { return nil }
        return outcome
    }

    /// The session status in the answer to a validation.
    var status: StatusWord? {
        guard case .validated(let validation, _) = self else { return nil }
        return validation.status.word
    }

    /// Whether the state machine was or can be read for this answer.
    var isRead: Bool { word == .readable || word == .validated }

    /// The end of the lease, if one replaces the quorum.
    var lease: Instant? {
        switch self {
        case .readable(let end), .validated(_, let end): end
        default: nil
        }
    }

    var target: NodeID? {
        guard case .redirect(let node) = self else { return nil }
        return node
    }
}
