// Collects all commands that clients may send. A row stands in the file that parses its command,
// and those of the commands on keys in `Keyspace`. A command without a row is unknown.

import HoldfastWire
import Keyspace

package enum CommandTable {
    /// All rows, by their categories in Redis.
    private static let groups: [(name: String, rows: [CommandRow])] =
        RedisCommand.groups.map { ($0.name, $0.commands.map(CommandRow.init)) } + [
            ("pubsub", subscriptions), ("transactions", transactions.map { $0.with(.usesKeys) }),
            ("scripting", scripts.map { $0.with([.usesKeys, .goesAlone]) }),
            ("session", session), ("connection", connection + clients),
            ("server", server + holdfast),
            ("cluster", cluster),
        ]

    private static let session: [CommandRow] =
        [
            CommandRow(
                "SESSION subcommand key [argument...]",
                "Creates, validates, changes and ends sessions.",
                .app,
                scope: .sessions,
                tariff: .session,
                flags: "write denyoom"
            )
        ]
        + [
            create, validate, renew, rotate, refresh, revoke, list, fields, subjectFields, lock,
            deviceKey, bind, alive, sessionEvents, traces, attach,
        ]
        .joined()

    private static let holdfast: [CommandRow] =
        [
            CommandRow(
                "HOLDFAST subcommand argument...",
                "Administers the cluster.",
                .admin,
                scope: .cluster,
                tariff: .report,
                flags: "admin stale"
            ),
            CommandRow(
                "HOLDFAST NONCE",
                "Returns the nonce for a login with the cluster's keys.",
                .anyone,
                scope: .connection,
                tariff: .arguments,
                local: .nonce
            ),
            CommandRow(
                "HOLDFAST PULSE",
                "Returns the members, and whether a proxy should use this node.",
                .anyone,
                scope: .connection,
                local: .pulse
            ),
            CommandRow(
                "HOLDFAST FROM number",
                "Names the node that forwards on this connection.",
                .node,
                scope: .connection,
                tariff: .arguments,
                RequestReader.forwardingNode
            ),
            CommandRow(
                "HOLDFAST REPORT",
                "Returns this node's settings, metrics and recent warnings, without secrets.",
                .monitor,
                local: .report
            ),
            CommandRow(
                "HOLDFAST STOPPING",
                "Makes this node report for 20 seconds that it stops, so that no other one does.",
                .admin,
                local: .announceStop(true)
            ),
            CommandRow(
                "HOLDFAST STAYING",
                "Withdraws HOLDFAST STOPPING.",
                .admin,
                local: .announceStop(false)
            ),
        ]
        + [
            members, backup, policies, sessionKeys, upgrade, users, allEvents, guestSteps,
            aliveSteps, genuine, recentEvents, pinned, applications, scoped, subjectSteps,
        ]
        .joined()

    private static let rows = groups.flatMap { group in
        group.rows.map { (group: group.name, row: $0) }
    }

    private static let children = Dictionary(grouping: rows.indices) {
        rows[$0].row.syntax.path.dropLast()
    }

    /// All top-level commands.
    package static let all = specs()

    /// The names of all commands and subcommands, such as `session|create`, indexed by
    /// `CommandSpec.number`.
    package static let names = rows.map { $0.row.syntax.path.joined(separator: "|") }

    /// Returns the row of a subcommand of SESSION, given in lower case.
    package static func row(ofSessionCommand name: String) -> CommandRow {
        guard let row = session.first(where: { $0.syntax.path == ["session", name] }) else {
            preconditionFailure("no such command")
        }
        return row
    }

    /// Creates the subcommands of `parent`, or else the top-level commands.
    static func specs(below parent: CommandRow? = nil) -> [CommandSpec] {
        children[parent?.syntax.path[...] ?? [], default: []].map { number in
            var (group, row) = rows[number]
            (row.scope, row.tariff) = (row.scope ?? parent?.scope, row.tariff ?? parent?.tariff)
            return CommandSpec(row, group: group, number: number, subcommands: specs(below: row))
        }
    }
}
