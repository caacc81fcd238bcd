// Reads a key ring from a command, for operators who keep their keys in a vault, a key service or a
// smart card instead of on the node's disk. The command prints the text of a keys file.
//
// In: the program with its arguments. Out: the ring. It must never expose the arguments or the
// output of the command, except the end of its standard error, with possible keys redacted
// (`ErrorOutput`).

/// Runs a command that prints a key ring.
package enum KeyCommand {
    /// The time limit: enough for a remote vault and one retry.
    package static let limit = Duration.seconds(30)

    /// Returns the ring that the command prints. `arguments` starts with the program, which runs
    /// without a shell. Blocks the thread for at most `limit`, plus a second if the command cannot
    /// be killed.
    package static func run(
        _ arguments: [String],
        limit: Duration = KeyCommand.limit
    ) throws(KeySourceError) -> KeyRing {
        // C strings end at a zero byte, so such an argument would be truncated there.
        guard let command = arguments.first, !command.isEmpty,
            !arguments.contains(where: { $0.utf8.contains(0) })
        else { throw .noCommand }
        let output = try CommandRun.run(arguments, limit: limit)
        do {
            return try KeyRing(decoding: output)
        } catch {
            throw .unreadable(source: command, error)
        }
    }
}
