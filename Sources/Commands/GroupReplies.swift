// Merges the replies of all shard groups into one reply for the client.
//
// Every group stores every policy, but has its own events. Each function takes `parts`, one reply
// per group in the order of the groups, and returns `nil` if a part is malformed.

package import HoldfastWire
import StateMachine

package enum GroupReplies {
    /// Merges lists of policies: each policy at its highest revision, with the number of groups
    /// that have this revision and the total number of groups.
    package static func policies(_ parts: [RESPValue]) -> RESPValue? {
        var newestByName: [String: (revision: Int64, policy: [RESPPair], groups: Int64)] = [:]
        for part in parts {
            guard case .array(let policies) = part else { return nil }
            for policy in policies {
                guard case .map(let pairs) = policy, let name = text("name", pairs),
                    case .integer(let revision)? = value("revision", pairs)
                else { return nil }
                guard let previous = newestByName[name], previous.revision >= revision else {
                    newestByName[name] = (revision, pairs, 1)
                    continue
                }
                // Concurrent updates can share a revision, so count only identical policies.
                if previous.policy == pairs { newestByName[name]?.groups += 1 }
            }
        }
        let sorted = newestByName.sorted { $0.key < $1.key }
        return .array(
            sorted.map { .map(withCounts($0.value.policy, $0.value.groups, of: parts.count)) }
        )
    }

    /// Sets a policy's `groups` field (groups with this revision) and `of` field (all groups).
    private static func withCounts(_ policy: [RESPPair], _ groups: Int64, of total: Int)
        -> [RESPPair]
    {
        policy.map { pair in
            switch pair.key {
            case bulk("groups"): RESPPair(key: pair.key, value: .integer(groups))
            case bulk("of"): RESPPair(key: pair.key, value: .integer(Int64(total)))
            default: pair
            }
        }
    }

    /// Concatenates the events of all groups, and builds a single cursor for the next read. The
    /// reply's `lost` is the number of groups in which the reader has missed events.
    package static func events(_ parts: [RESPValue], of cluster: UInt64) -> RESPValue? {
        var lastIDs: [EventID] = []
        var events: [RESPValue] = []
        var lostGroups: Int64 = 0
        for part in parts {
            // Each reply is [1 if events were missed, id of the last event, events].
            guard case .array(let items) = part, items.count == 3,
                case .integer(let lostFlag) = items[0], case .bulk(let text) = items[1],
                case .array(let groupEvents) = items[2],
                let id = EventID(String(decoding: text, as: UTF8.self))
            else { return nil }
            lastIDs.append(id)
            lostGroups += lostFlag == 0 ? 0 : 1
            events += groupEvents
        }
        return .map([
            RESPPair(
                key: bulk("cursor"),
                value: bulk(EventCursor.after(lastIDs, cluster: cluster).text)
            ),
            RESPPair(key: bulk("lost"), value: .integer(lostGroups)),
            RESPPair(key: bulk("events"), value: .array(events)),
        ])
    }

    private static func bulk(_ text: String) -> RESPValue { .bulk(Array(text.utf8)) }

    private static func value(_ name: String, _ map: [RESPPair]) -> RESPValue? {
        map.first { $0.key == bulk(name) }?.value
    }

    private static func text(_ name: String, _ map: [RESPPair]) -> String? {
        guard case .bulk(let bytes)? = value(name, map) else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }
}
