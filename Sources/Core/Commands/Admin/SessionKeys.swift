// `HOLDFAST SESSION-KEYS`, which says which Redis keys are the sessions of a middleware. Each group
// stores every rule; as for a policy, the receiving node sends each a copy that ends in `SLOT n`.
// The list also has each database's built-in rule, with the prefix `*`, once that has had a key.

import HoldfastWire
package import Keyspace
import StateMachine

package enum SessionKeysRequest: Sendable {
    case change(SessionKeyChange)
    case list

    /// The request for one group.
    var action: Action {
        switch self {
        case .change(let change): .write(.sessionKeys(change)) { $0.reply }
        case .list: .read { $0.keyspace.sessionKeys.listed }
        }
    }

    /// Joins the replies of all groups; `nil` if one is malformed.
    func joined(_ replies: [RESPValue]) -> RESPValue? {
        guard case .list = self else { return replies.first { $0 != .integer(0) } ?? .integer(0) }
        var rules: [(settings: [RESPPair], counts: [RESPPair])] = []
        for reply in replies {
            guard case .array(let list) = reply else { return nil }
            for case .map(let pairs) in list {
                let settings = Array(pairs.prefix { !$0.hasKey("keys") })
                let counts = Array(pairs.dropFirst(settings.count))
                if let known = rules.firstIndex(where: { $0.settings == settings }) {
                    rules[known].counts = zip(rules[known].counts, counts).map(Self.sum)
                } else {
                    rules.append((settings, counts))
                }
            }
        }
        let all = [RESPPair("of", .number(replies.count))]
        return .array(rules.compactMap { Self.checked(.map($0.settings + $0.counts + all)) })
    }

    /// Adds why a rule seems to protect nothing; `nil` for an unused built-in one.
    private static func checked(_ rule: RESPValue) -> RESPValue? {
        guard case .map(let pairs) = rule, rule["remember"] != .integer(0) else { return rule }
        let text: String
        if ["keys", "marks", "logins", "logouts"].allSatisfy({ rule[$0] == .integer(0) }) {
            guard rule["prefix"] != .bulk(SessionKeyRule.builtInPrefix[...]) else {
                return rule["attached"] == .integer(0) ? nil : rule
            }
            text = "has seen no key: check its prefix and its database"
        } else if case .integer(100...)? = rule["logins"], rule["logouts"] == .integer(0) {
            text = "has seen many logins and no logout: a logout must delete the key"
        } else {
            return rule
        }
        return .map(pairs + [RESPPair("warning", .text(text))])
    }

    private static func sum(_ left: RESPPair, _ right: RESPPair) -> RESPPair {
        guard case (.integer(let one), .integer(let other)) = (left.value, right.value) else {
            return left
        }
        return RESPPair(key: left.key, value: .integer(one &+ other))
    }
}

extension SessionKeys {
    fileprivate var listed: RESPValue { .array(rules.map { $0.listed(in: self) }) }
}

extension SessionKeys.ActiveRule {
    /// The settings, and from `keys` on the counts. `attached` counts groups, not keys.
    fileprivate func listed(in keys: SessionKeys) -> RESPValue {
        .map([
            .init("prefix", .bulk(rule.prefix[...])),
            .init("database", .number(Int(rule.database))),
            .init("remember", .number(rule.remember.count / 1_000)),
            .init("except-suffix", .bulk(rule.exemptSuffix[...])), .init("keys", .number(keyCount)),
            .init("marks", .number(markCount)), .init("prevented", .number(preventedCount)),
            .init("groups", .integer(1)), .init("logins", .number(loginCount)),
            .init("logouts", .number(logoutCount)),
            .init("attached", .integer(keys.hasHadOwners(in: rule.database) ? 1 : 0)),
        ])
    }
}

extension CommandTable {
    static let sessionKeys: [CommandRow] = [
        .init(
            "HOLDFAST SESSION-KEYS subcommand [argument...]",
            "Manages the rules that say which keys are sessions.",
            .admin
        ),
        .init(
            "HOLDFAST SESSION-KEYS ADD prefix [DB number] [REMEMBER seconds] [EXCEPT suffix] "
                + "[SLOT slot]",
            "Makes the deletion of keys with a prefix final, or updates that rule. REMEMBER 0 "
                + "exempts them.",
            .admin,
            RequestReader.addSessionKeys
        ),
        .init(
            "HOLDFAST SESSION-KEYS REMOVE prefix [DB number] [SLOT slot]",
            "Removes a rule with its marks, and returns whether it existed.",
            .admin,
            RequestReader.removeSessionKeys
        ),
        .init(
            "HOLDFAST SESSION-KEYS LIST [SLOT slot]",
            "Lists the rules, with the numbers of their keys, marks and prevented writes.",
            .monitor,
            RequestReader.listSessionKeys
        ),
    ]
}

extension RequestReader {
    func addSessionKeys(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (slot, end) = try trailingSlot(frame)
        let (rule, seed) = (try rule(frame, end: end, hasSettings: true), secrets.mintSeed())
        return operation(.change(.add(rule, seed: HashSeed(low: seed.low, high: seed.high))), slot)
    }

    func removeSessionKeys(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (slot, end) = try trailingSlot(frame)
        return operation(.change(.remove(try rule(frame, end: end, hasSettings: false))), slot)
    }

    func listSessionKeys(_ frame: RequestFrame) throws(ErrorReply) -> Operation {
        let (slot, end) = try trailingSlot(frame)
        guard end == 3 else { throw .syntax }
        return operation(.list, slot)
    }

    private func operation(_ request: SessionKeysRequest, _ slot: UInt16?) -> Operation {
        slot.map { .keyed(slot: $0, action: request.action) } ?? .multiGroup(.sessionKeys(request))
    }

    private func rule(_ frame: RequestFrame, end: Int, hasSettings: Bool) throws(ErrorReply)
        -> SessionKeyRule
    {
        guard end.isMultiple(of: 2) else { throw .syntax }
        var rule = SessionKeyRule(prefix: try text(frame, 3))
        guard !rule.prefix.isEmpty else {
            throw ErrorReply(
                "ERR the prefix is empty, so every key would count as a session; give the "
                    + "middleware a prefix"
            )
        }
        var option = OptionCursor(frame, from: 4, to: end)
        while option.next() {
            switch option.keyword {
            case "DB":
                guard let number = UInt8(exactly: try integer(frame, option.value())),
                    number < Database.selectable
                else { throw ErrorReply("ERR DB index is out of range") }
                rule.database = number
            case "REMEMBER" where hasSettings:
                let maximum = Int64(SessionKeyRule.rememberSecondsMax)
                rule.remember = try seconds(frame, option.value(), minimum: 0, maximum: maximum)
            case "EXCEPT" where hasSettings: rule.exemptSuffix = try text(frame, option.value())
            default: throw .syntax
            }
        }
        return rule
    }

    private func text(_ frame: RequestFrame, _ index: Int) throws(ErrorReply) -> [UInt8] {
        guard frame.byteCount(index) <= SessionKeyRule.textBytesMax else {
            throw ErrorReply(
                "ERR a prefix or suffix has at most \(SessionKeyRule.textBytesMax) bytes"
            )
        }
        let text = frame.bytes(index)
        // Such a rule would cover no key, and nobody would notice.
        guard !text.contains(UInt8(ascii: "*")) else {
            throw ErrorReply("ERR a prefix or suffix is no pattern; leave out the '*'")
        }
        return text
    }
}
