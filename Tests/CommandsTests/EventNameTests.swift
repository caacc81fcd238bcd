// Replies name an event after its case, so renaming a case must not go unnoticed.

import Commands
import StateMachine
import Testing

@Suite("The names of events")
struct EventNameTests {
    @Test("are those that clients know")
    func names() {
        let expected: [SessionEvent.Kind: String] = [
            .created: "created", .renewed: "renewed", .rotated: "rotated", .expired: "expired",
            .revoked: "revoked", .mismatch: "mismatch", .limitReached: "limit-reached",
            .usedAfterEnd: "used-after-end", .moved: "moved", .twoPlaces: "two-places",
            .newDevice: "new-device", .forgotten: "forgotten", .userAdded: "user-added",
            .userRemoved: "user-removed", .userEnabled: "user-enabled",
            .userDisabled: "user-disabled", .passwordChanged: "password-changed",
            .roleChanged: "role-changed", .policySet: "policy-set", .policyEnded: "policy-ended",
            .levelRaised: "level-raised", .memberAdded: "member-added",
            .memberPromoted: "member-promoted", .memberRemoved: "member-removed",
            .keyChanged: "key-changed", .sessionKeysAdded: "session-keys-added",
            .sessionKeysRemoved: "session-keys-removed", .applicationAdded: "app-added",
            .applicationChanged: "app-changed", .applicationRemoved: "app-removed",
            .applicationEmptied: "app-emptied", .userMoved: "user-moved",
            .backupTaken: "backup-taken", .loginRefused: "login-refused",
            .commandRefused: "command-refused", .idsGuessed: "ids-guessed",
        ]
        for kind in SessionEvent.Kind.allCases { #expect(kind.wireName == expected[kind]) }
    }
}
