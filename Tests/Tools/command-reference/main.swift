// Prints docs/reference/commands.md from the command table. `scripts/reference` runs it.

import Commands
import HoldfastWire
import Keyspace

/// Breaks a text into lines of at most 100 columns; all but the first begin with `indent`.
func wrapped(_ text: String, indent: String = "") -> String {
    var lines = [""]
    for word in text.split(separator: " ") {
        let last = lines[lines.count - 1]
        if last.count + 1 + word.count > 100 {
            lines.append(indent + word)
        } else {
            lines[lines.count - 1] += last.isEmpty ? "\(word)" : " \(word)"
        }
    }
    return lines.joined(separator: "\n")
}

/// Returns the sentences that follow a command's summary.
func notes(on row: CommandRow) -> [String] {
    guard let command = row.redis else {
        return switch row.access {
        case .anyone: ["Needs no login."]
        case .app where row.traits.contains(.servesSupport): ["The role `support` may send it too."]
        case .user, .app: []
        case .checker: ["The role `check` may send it too."]
        case .monitor: ["Cluster port; role `monitor`."]
        case .admin: ["Cluster port; role `operator`."]
        case .node: ["Only nodes may send it."]
        }
    }
    return command.differs.isEmpty ? [] : ["**Unlike Redis:** \(command.differs)"]
}

print(
    """
    # Commands

    <!-- Generated from the command table by scripts/reference. -->

    These are all commands; any other is refused as unknown. `[ ]` is optional, `< >` groups, `|`
    separates alternatives, and `...` repeats. `COMMAND DOCS` and `SESSION HELP` show the same.

    If the cluster has [users](../operations/users.md), the commands on keys, sessions and channels,
    transactions, scripts and `CLIENT KILL` need the role `app`, and the others any role, unless one
    is named. An `operator` may send all of them. With applications, `SCRIPT FLUSH` needs one.
    Nodes use `SLOT` to send each other the part of a command that is for one group.

    ## Differences from Redis

    Replies and error texts are those of Redis 7.0, except for these and the notes below:

    - There are no sorted sets, queues, streams or bitmaps, and no `DUMP`, `LCS`, `OBJECT`,
      `SINTERCARD` or `SORT`. No command reaches into another database, since each has its own log.
    - [The guide](../guides/redis.md) has the limits of databases, hashes, sets, transactions,
      scripts and pub/sub.
    - A write is answered when it is on the disks of a majority. It can also end with "the outcome
      is unknown"; see [errors](errors.md).
    - If database 0 is spread, the cluster port replies `MOVED` and `CROSSSLOT`, as Redis Cluster
      does. The standalone port splits `MGET`, `DEL`, `UNLINK`, `EXISTS` and `TOUCH`, which are then
      atomic only within each slot.
    - On the cluster port, `SCAN`, `KEYS`, `RANDOMKEY` and `DBSIZE` cover only those groups of
      database 0 that the node leads, because cluster clients ask every node.
    - A key has at most \(RequestBounds.keyBytesMax) bytes, and a command at most \
    \(KeyspaceLimits.keysPerCall) arguments.
      The [setting](configuration.md) `limits.value-bytes` limits values.
    - A key may be readable for up to `timing.tick` after its deadline. A time to live that would
      overflow is accepted, and never ends.
    - The leader checks the options of a command on keys, before it looks the key up.
    - `CLIENT INFO` lacks some fields, such as `fd` and `lib-name`, and adds `app`. `COMMAND INFO`
      has no ACL categories or key specifications.
    - Nothing is evicted. If memory or disk space is short, writes that may need more get `OOM`.
    - Sessions are not keys: `SCAN`, `DBSIZE` and `DEL` do not see them. The
      [reference](sessions.md) explains the options and replies of `SESSION`.
    """
)
let titles = [
    "string": "Strings", "hash": "Hashes", "set": "Sets", "generic": "Keys",
    "import": "Steps of `holdfast import`",
    "pubsub": "Pub/sub", "session": "Sessions",
]
var group = ""
for command in CommandTable.all {
    if command.group != group {
        group = command.group
        print("\n## \(titles[group] ?? group.prefix(1).uppercased() + group.dropFirst())\n")
    }
    let standsAlone = command.row.syntax.shape.allows(1) || command.subcommands.isEmpty
    for row in ((standsAlone ? [command] : []) + command.leaves).map(\.row) {
        let sentences = [row.summary] + notes(on: row)
        print(wrapped("- `\(row.syntax.text)`: \(sentences.joined(separator: " "))", indent: "  "))
    }
}
