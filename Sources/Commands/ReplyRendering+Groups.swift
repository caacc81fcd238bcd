// Encodes the policies, users and events of one shard group as RESP.
//
// For policies and events, the node that received the request asks every group and merges the
// replies (`GroupReplies`). Only the first group stores users.
//
// `map(n)` and `array(n)` write only a header: exactly n pairs or elements must follow.

import HoldfastWire
import StateMachine

extension ReplyWriter {
    /// Writes an array of maps, sorted by name. A missing limit is null. Times are in seconds.
    mutating func writePolicies(_ policies: [SessionPolicy]) {
        array(policies.count)
        for policy in policies {
            map(15)
            pair("name", policy.name)
            pair("revision", Int64(clamping: policy.revision))
            seconds("idle", policy.idle)
            seconds("ttl", policy.lifetime)
            bulk("max")
            cap(policy.cap)
            seconds("rotate", policy.rotateAfter)
            seconds("grace", policy.grace)
            pair("reuse", policy.reuse == .end ? "end" : "report")
            seconds("remember", policy.tombstoneRetention)
            pair("ip-bits", "\(policy.binding.ipv4Bits)/\(policy.binding.ipv6Bits)")
            pair("agent", policy.binding.agent.wireName)
            seconds("proof", policy.binding.proofEvery)
            pair("mismatch", policy.binding.action.wireName)
            // "1 of 1 groups has this revision"; `GroupReplies` fills in the cluster's counts.
            pair("groups", 1)
            pair("of", 1)
        }
    }

    mutating func writeUsers(_ users: [User]) {
        array(users.count)
        for user in users {
            map(4)
            pair("name", user.name)
            pair("role", user.role.name)
            pair("state", user.isEnabled ? "on" : "off")
            pair("passwords", Int64(user.verifiers.count))
        }
    }

    private mutating func seconds(_ name: StaticString, _ duration: Milliseconds?) {
        pair(name, duration.map { Int64(clamping: $0.count / 1_000) })
    }

    private mutating func cap(_ cap: SubjectCap) {
        switch cap {
        case .unlimited: null()
        case .rejectAbove(let limit): bulk("\(limit) reject")
        case .evictAbove(let limit): bulk("\(limit) evict")
        }
    }

    /// Writes whether the reader has missed events (1 or 0), its new position, and the events.
    mutating func writeEvents(_ request: EventsAction, of machine: borrowing StateMachine) {
        array(3)
        let last: EventID?
        switch request.position {
        case .start: last = nil
        case .after(let id): last = id
        case .end: last = machine.lastEvent
        }
        let (count, includesAdminEvents) = (request.count, request.includesAdminEvents)
        let sinceCursor = machine.events(
            after: last,
            limit: count,
            includesAdminEvents: includesAdminEvents
        )
        // If the cursor is outside the retained events, restart at the oldest event.
        let events =
            sinceCursor ?? machine.events(
                after: nil,
                limit: count,
                includesAdminEvents: includesAdminEvents
            ) ?? []
        integer(sinceCursor == nil ? 1 : 0)
        bulk((events.last?.id ?? machine.lastEvent).text)
        array(events.count)
        for event in events { self.event(event) }
    }

    /// Writes one event as a map. Administrative events have a count instead of a handle.
    private mutating func event(_ event: SessionEvent) {
        let isSessionEvent = event.kind.isSessionEvent
        map(event.successor == nil ? 8 : 9)
        pair("id", event.id.text)
        pair("kind", event.kind.wireName)
        pair("at", event.time)
        if isSessionEvent {
            pair("handle", event.handle)
        } else {
            pair("count", Int64(clamping: event.count))
        }
        pair("subject", event.subject)
        pair("reason", event.reason)
        pair("by", event.actor)
        pair("ip", event.ip)
        guard let successor = event.successor else { return }
        pair("successor", successor)
    }
}

extension SessionEvent.Kind {
    /// The kind's name in replies.
    package var wireName: String {
        switch self {
        case .created: "created"
        case .renewed: "renewed"
        case .rotated: "rotated"
        case .expired: "expired"
        case .revoked: "revoked"
        case .mismatch: "mismatch"
        case .limitReached: "limit-reached"
        case .usedAfterEnd: "used-after-end"
        case .userAdded: "user-added"
        case .userRemoved: "user-removed"
        case .userEnabled: "user-enabled"
        case .userDisabled: "user-disabled"
        case .passwordChanged: "password-changed"
        case .roleChanged: "role-changed"
        case .policySet: "policy-set"
        case .policyEnded: "policy-ended"
        case .levelRaised: "level-raised"
        case .memberAdded: "member-added"
        case .memberPromoted: "member-promoted"
        case .memberRemoved: "member-removed"
        case .keyChanged: "key-changed"
        case .loginRefused: "login-refused"
        case .commandRefused: "command-refused"
        case .idsGuessed: "ids-guessed"
        }
    }
}

extension Binding.AgentRule {
    fileprivate var wireName: String {
        switch self {
        case .off: "off"
        case .family: "family"
        case .exact: "exact"
        }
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
