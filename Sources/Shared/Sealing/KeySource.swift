// The source of a node's key ring. It is read at startup, and again when an operator asks for it.

/// A file, or a command that prints the text of such a file.
package enum KeySource: Hashable, Sendable {
    case file(String)
    /// The program and its arguments.
    case command([String])

    /// Reads the ring. Blocks the thread; a command is killed after `KeyCommand.limit`.
    package func read() throws(KeySourceError) -> KeyRing {
        switch self {
        case .file(let path): try KeyFile.read(path)
        case .command(let arguments): try KeyCommand.run(arguments)
        }
    }
}
