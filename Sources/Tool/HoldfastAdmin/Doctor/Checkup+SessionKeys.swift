// The checks of `holdfast doctor` about the keys of session middlewares, and their rules.

import ClusterStatus
import NodeBasics
import Sealing

extension Checkup {
    mutating func checkKeys() {
        if facts.status.pendingUpgrade != nil, !facts.uncovered.isEmpty {
            return add(
                .sessions,
                "No session key is recognized before the upgrade ends, so a slow request can undo "
                    + "a logout that no rule covers",
                "If you will not return to the previous release",
                .tool("upgrade finalize")
            )
        }
        let largest = facts.uncovered.sorted { ($1.count, $0.prefix) < ($0.count, $1.prefix) }
        for keys in largest.prefix(20) {
            let (start, prefix) = ("Database \(keys.database) has", keys.prefix.shellWord)
            let risk = "a slow request or a restore can undo a logout"
            guard !keys.prefix.isEmpty else {
                add(
                    .sessions,
                    "\(start) \(keys.count) keys without a prefix, which no rule can cover: if "
                        + "they are sessions, \(risk)",
                    "Give them a prefix and a rule (docs/guides/session-keys.md), or accept that",
                    .tool("doctor --waive sessions")
                )
                continue
            }
            var choice = prefix
            let (problem, remedy): (String, String)
            if let preset = keys.preset {
                if preset.prefix == keys.prefix { choice = "--preset \(preset.names[0])" }
                problem =
                    "keys like the sessions of \(preset.names[0]), which nothing covers: \(risk)"
                remedy = preset.note.map { "First \($0). " } ?? ""
            } else {
                problem =
                    "\(keys.count) keys that begin with \(prefix), which nothing covers: if they "
                    + "are "
                    + "sessions, \(risk)"
                remedy = "If they are none, say so with --other-keys \(prefix). "
            }
            add(
                .sessions,
                "\(start) \(problem)",
                remedy + "If only sessions have that prefix, add the rule",
                .tool("session-keys add \(choice) --database \(keys.database)")
            )
        }
    }

    mutating func checkRules() {
        guard let stored = facts.stored else { return }
        for (title, warning) in stored.warnings.sorted(by: <) {
            add(
                .rules,
                "The \(title) \(warning). Logouts may not be final",
                "Log in and out once, and see both counted; if not, see "
                    + "docs/guides/session-keys.md",
                .tool("session-keys list")
            )
        }
        for rule in stored.settings.rules where rule.forgetsSoon {
            let place = "\(rule.prefix.shellWord) --database \(rule.database)"
            add(
                .rules,
                "The \(rule.title) forgets a logout after \(rule.rememberSeconds) s, so a slow "
                    + "request can undo it",
                "Let it outlast your slowest request",
                .tool("session-keys add \(place) --remember 1d")
            )
        }
        for title in stored.partial.sorted() {
            add(
                .settings,
                "Only some groups have the \(title), so it misses some sessions",
                "Repeat the command that was interrupted, or",
                .tool("apply FILE")
            )
        }
    }
}
