// `HOLDFAST POLICY`, which manages rules for sessions in the whole cluster.
//
// END ends all sessions of the policy; REQ identifies retries. SET replaces the whole policy, so
// omitted options return to their defaults.
//
// The options of SET (see `SessionPolicy` and `Binding`); durations are in seconds:
//
//     IDLE, TTL   the maximum idle and absolute timeouts, also the defaults for new sessions
//     TOUCH       how often the use of a session is logged
//     MAX         the limit of live sessions per subject (user), and the action at the limit
//     COUNT       whether MAX counts ALL sessions of the subject, or only the policy's OWN
//     ROTATE      the age at which a session's id should be replaced
//     REFRESH     the lifetime of an id that comes with a refresh token; logins then need one
//     GRACE       the longest time for which a replaced id stays valid; values above 600 act as 600
//     REUSE       which old secrets end their session: refresh tokens, ids too, or none
//     REMEMBER    the minimum time for which a revoked session is reported as revoked; values below
//                 600 act as 600
//     IP, AGENT   how closely a client's address and user agent must match the session's
//     PROOF       how often the client must prove that it has the session's device key
//     MISMATCH    the action if a client fails the IP, AGENT or PROOF check
//     PLACES      whether sessions remember where they are used, and report a move
//     REVISION    orders changes of the policy: the highest wins; the default is the time of day
//                 in milliseconds
//
// Each group stores a copy of every policy, so the receiving node sends the command to all groups.
// It appends `SLOT n` to each copy of the command, which limits that copy to the slot's group.
// A client may not send SET or END with `SLOT`, because that could bypass the audit trail.

import HoldfastWire
import Keyspace
package import StateMachine

/// A `HOLDFAST POLICY` subcommand.
package enum PolicyCommand: Sendable {
    /// Sets a policy. If the revision is 0, the receiving node assigns one.
    case set(SessionPolicy)
    case end(EndPolicy)
    case list
    case preview(SessionPolicy)

    /// The request for one group.
    var action: Action {
        switch self {
        case .set(let policy): .write(.setPolicy(policy), reply: Self.reply)
        case .end(let end): .write(.endPolicy(end), reply: Self.reply)
        case .list: .read { .array($0.policyList.map(\.listed)) }
        case .preview(let policy):
            .readSessions { machine, now in
                let found = machine.preview(policy, now: now)
                return .array([.number(found.sessions), .number(found.ended)])
            }
        }
    }

    static func reply(to outcome: Outcome) -> RESPValue {
        guard case .conflict(let revision) = outcome else { return outcome.reply }
        return .error("CONFLICT the policy already has revision \(revision); use a higher one")
    }

    /// Adds the groups' previews; `nil` if one is malformed.
    static func sum(_ previews: [RESPValue]) -> RESPValue? {
        var (sessions, ended): (Int64, Int64) = (0, 0)
        for preview in previews {
            guard case .array(let counts) = preview, case .integer(let all)? = counts.first,
                case .integer(let part)? = counts.last
            else { return nil }
            (sessions, ended) = (sessions &+ all, ended &+ part)
        }
        return .array([.integer(sessions), .integer(ended)])
    }

    /// Merges the groups' lists: each policy at its highest revision, with the number of groups
    /// that have this revision and the number of all groups. `nil` if a list is malformed.
    static func joined(_ lists: [RESPValue]) -> RESPValue? {
        var newest: [ArraySlice<UInt8>: (revision: Int64, policy: [RESPPair], groups: Int)] = [:]
        for list in lists {
            guard case .array(let policies) = list else { return nil }
            for policy in policies {
                guard case .map(let pairs) = policy, case .bulk(let name)? = policy["name"],
                    case .integer(let revision)? = policy["revision"]
                else { return nil }
                guard let previous = newest[name], previous.revision >= revision else {
                    newest[name] = (revision, pairs, 1)
                    continue
                }
                // Concurrent updates can share a revision, so count only identical policies.
                if previous.policy == pairs { newest[name]?.groups += 1 }
            }
        }
        return .array(
            newest.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map { _, found in
                let counts: [RESPPair] = [
                    .init("groups", .number(found.groups)), .init("of", .number(lists.count)),
                ]
                return .map(
                    found.policy.filter { !$0.hasKey("groups") && !$0.hasKey("of") } + counts
                )
            }
        )
    }
}

extension CommandTable {
    static let policies: [CommandRow] = [
        .init("HOLDFAST POLICY subcommand [argument...]", "Manages session policies.", .admin),
        .init(
            """
            HOLDFAST POLICY SET name [IDLE seconds] [TTL seconds] [MAX count <EVICT|REJECT>] \
            [COUNT <ALL|OWN>] [PLACES <ON|OFF>] [TOUCH seconds] \
            [ROTATE seconds] [REFRESH seconds] [GRACE seconds] \
            [REUSE <TOKENS|END|REPORT>] [REMEMBER seconds] \
            [IP <OFF|EXACT|bits4/bits6>] [AGENT <OFF|FAMILY|EXACT>] \
            [PROOF seconds] [MISMATCH <REFUSE|STEP-UP|WARN>] [REVISION number] [SLOT slot]
            """,
            "Creates or replaces a policy.",
            .admin,
            RequestReader.setPolicy
        ),
        .init(
            "HOLDFAST POLICY END name [REASON text] [BY actor] [REQ number] [SLOT slot]",
            "Ends all sessions of a policy.",
            .admin,
            RequestReader.endPolicy
        ),
        .init(
            "HOLDFAST POLICY PREVIEW name [option...] [SLOT slot]",
            "Estimates a policy's sessions, and how many a SET with these options would end.",
            .admin,
            RequestReader.previewPolicy
        ),
        .init(
            "HOLDFAST POLICY LIST [SLOT slot]",
            "Lists the policies.",
            .monitor,
            RequestReader.listPolicies
        ),
    ]
}

extension RequestReader {
    func setPolicy(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (slot, optionsEnd) = try trailingSlot(frame)
        guard optionsEnd >= 4 else { throw .arity("holdfast|policy|set") }
        let policy = try readPolicy(frame, named: try policyName(frame, 3), optionsEnd: optionsEnd)
        guard slot == nil || policy.revision > 0 else {
            // Only a command for all groups is assigned a revision; this one would keep revision 0.
            throw ErrorReply("ERR SLOT needs REVISION; leave SLOT out to set it in all groups")
        }
        return Self.operation(.set(policy), slot)
    }

    func endPolicy(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (slot, optionsEnd) = try trailingSlot(frame)
        guard optionsEnd >= 4 else { throw .arity("holdfast|policy|end") }
        var command = EndPolicy(name: try policyName(frame, 3))
        var option = OptionCursor(frame, from: 4, to: optionsEnd)
        while option.next() {
            switch option.keyword {
            case "REQ": command.request = try requestID(frame, option.value())
            default: try read(&option, into: &command.note)
            }
        }
        return Self.operation(.end(command), slot)
    }

    func previewPolicy(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (slot, optionsEnd) = try trailingSlot(frame)
        guard optionsEnd >= 4 else { throw .arity("holdfast|policy|preview") }
        let policy = try readPolicy(frame, named: try policyName(frame, 3), optionsEnd: optionsEnd)
        return Self.operation(.preview(policy), slot)
    }

    func listPolicies(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (slot, optionsEnd) = try trailingSlot(frame)
        guard optionsEnd == 3 else { throw .arity("holdfast|policy|list") }
        return Self.operation(.list, slot)
    }

    private static func operation(_ command: PolicyCommand, _ slot: UInt16?) -> Operation {
        guard let slot else { return .multiGroup(.policy(command)) }
        return .keyed(slot: slot, action: command.action)
    }

    func policyName(
        _ frame: RequestFrame,
        _ index: Int
    ) throws(ErrorReply) -> ArraySlice<UInt8> {
        let name = frame.bytes(index)
        let isVisibleASCII = name.allSatisfy { (0x21...0x7e).contains($0) }
        guard 1...Limits.policyNameBytes ~= name.count, isVisibleASCII else {
            throw ErrorReply(
                "ERR a policy's name has 1 to \(Limits.policyNameBytes) visible ASCII characters"
            )
        }
        return name[...]
    }

    /// Reads the options of `POLICY SET`, which end before the index `optionsEnd`.
    private func readPolicy(
        _ frame: RequestFrame,
        named name: ArraySlice<UInt8>,
        optionsEnd: Int
    ) throws(ErrorReply) -> SessionPolicy {
        var policy = SessionPolicy(name: name, revision: 0)
        var option = OptionCursor(frame, from: 4, to: optionsEnd)
        while option.next() {
            switch option.keyword {
            case "REVISION":
                let revision = try integer(frame, option.value())
                guard revision > 0 else { throw ErrorReply("ERR REVISION must be above 0") }
                policy.revision = UInt64(revision)
            case "MAX": policy.cap = try cap(&option)
            case "IDLE": policy.idle = try seconds(frame, option.value(), minimum: 1)
            case "TTL": policy.lifetime = try seconds(frame, option.value(), minimum: 1)
            case "ROTATE": policy.rotateAfter = try seconds(frame, option.value(), minimum: 1)
            case "REFRESH":
                let maximum = Int64(Limits.idLifetime.count / 1_000)
                policy.idLifetime = try seconds(frame, option.value(), minimum: 1, maximum: maximum)
            case "TOUCH":
                let interval = try seconds(frame, option.value(), minimum: 0, maximum: 43_200)
                policy.touchSeconds = UInt16(interval.count / 1_000)
            case "GRACE": policy.grace = try seconds(frame, option.value(), minimum: 0)
            case "REMEMBER":
                policy.tombstoneRetention = try seconds(frame, option.value(), minimum: 0)
            case "PROOF": policy.binding.proofEvery = try seconds(frame, option.value(), minimum: 1)
            default: try read(&option, into: &policy)
            }
        }
        return policy
    }

    private func read(_ option: inout OptionCursor, into policy: inout SessionPolicy)
        throws(ErrorReply)
    {
        let (frame, value) = (option.frame, try option.value())
        switch option.keyword {
        case "IP":
            (policy.binding.ipv4Bits, policy.binding.ipv6Bits) = try addressBits(frame, value)
        case "AGENT":
            policy.binding.agent = try choice(
                frame,
                value,
                [("OFF", .off), ("FAMILY", .family), ("EXACT", .exact)]
            )
        case "MISMATCH":
            policy.binding.action = try choice(
                frame,
                value,
                [("REFUSE", .refuse), ("STEP-UP", .stepUp), ("WARN", .warn)]
            )
        case "COUNT":
            policy.countsOwnSessions = try choice(frame, value, [("ALL", false), ("OWN", true)])
        case "PLACES": policy.hasPlaces = try choice(frame, value, [("ON", true), ("OFF", false)])
        case "REUSE":
            policy.reuse = try choice(
                frame,
                value,
                [("TOKENS", .tokens), ("END", .end), ("REPORT", .report)]
            )
        default: throw .syntax
        }
    }

    private func choice<Choice>(
        _ frame: RequestFrame,
        _ index: Int,
        _ choices: [(keyword: StaticString, choice: Choice)]
    ) throws(ErrorReply) -> Choice {
        for (keyword, choice) in choices where frame.equals(index, keyword) { return choice }
        let keywords = choices.map { "\($0.keyword)" }.joined(separator: ", ")
        throw ErrorReply("ERR \(Self.excerpt(frame, index - 1, 16)) must be one of \(keywords)")
    }

    /// Reads `OFF`, `EXACT`, or the number of leading bits that must match, such as `24/56` for
    /// IPv4 and IPv6.
    private func addressBits(
        _ frame: RequestFrame,
        _ index: Int
    ) throws(ErrorReply) -> (UInt8, UInt8) {
        if frame.equals(index, "OFF") { return (0, 0) }
        if frame.equals(index, "EXACT") { return (32, 128) }
        let parts = Self.excerpt(frame, index, ErrorReply.excerptBytesMax).split(
            separator: "/",
            omittingEmptySubsequences: false
        )
        guard parts.count == 2, let ipv4Bits = UInt8(parts[0]), let ipv6Bits = UInt8(parts[1]),
            1...32 ~= ipv4Bits, 1...128 ~= ipv6Bits
        else {
            throw ErrorReply("ERR IP must be OFF, EXACT or bits as 24/56 (IPv4/IPv6)")
        }
        return (ipv4Bits, ipv6Bits)
    }
}

extension SessionPolicy {
    /// A missing limit is null. Times are in seconds.
    fileprivate var listed: RESPValue {
        func seconds(_ duration: Milliseconds?) -> RESPValue {
            duration.map { .number($0.count / 1_000) } ?? .null
        }
        let max: RESPValue =
            switch cap {
            case .unlimited: .null
            case .rejectAbove(let limit): .text("\(limit) reject")
            case .evictAbove(let limit): .text("\(limit) evict")
            }
        var pairs: [RESPPair] = [
            .init("name", .bulk(name)), .init("revision", .number(revision)),
            .init("idle", seconds(idle)), .init("ttl", seconds(lifetime)), .init("max", max),
            .init("rotate", seconds(rotateAfter)), .init("grace", seconds(grace)),
            .init("reuse", .text(reuse == .end ? "end" : "report")),
            .init("token-reuse", .text(reuse == .report ? "report" : "end")),
            .init("remember", seconds(tombstoneRetention)),
            .init("ip-bits", .text("\(binding.ipv4Bits)/\(binding.ipv6Bits)")),
            .init("agent", .text("\(binding.agent)")),
            .init("proof", seconds(binding.proofEvery)),
            .init("mismatch", .text(binding.action.wireName)),
        ]
        if let idLifetime { pairs.append(.init("refresh", seconds(idLifetime))) }
        if countsOwnSessions { pairs.append(.init("count", .text("own"))) }
        if touchSeconds > 0 { pairs.append(.init("touch", .number(touchSeconds))) }
        if hasPlaces { pairs.append(.init("places", .text("on"))) }
        // `PolicyCommand.joined` fills in the cluster's counts.
        return .map(pairs + [.init("groups", .integer(1)), .init("of", .integer(1))])
    }
}

extension Binding.Action {
    var wireName: String {
        switch self {
        case .refuse: "refuse"
        case .stepUp: "step-up"
        case .warn: "warn"
        }
    }
}
