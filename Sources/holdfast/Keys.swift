// Implements `holdfast keys`, which manages the keys that encrypt data at rest. It changes only the
// keys file and contacts no node; the operator copies the file to all nodes, like the
// configuration. It must never print a key.
//
// A rotation has three steps, so that no node ever receives data that it cannot read: `new`, then
// copy the file to all nodes; `rotate`, then copy it again; and `remove` once no data is encrypted
// with the old key.

import ArgumentParser
import HoldfastAdmin
import NodeBasics
import Sealing

struct Keys: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Creates, rotates, removes and lists the keys that encrypt data at rest.",
        discussion: """
            To change the key: run 'new', copy the file to all nodes and send SIGHUP to each \
            holdfastd; then run 'rotate', and copy and signal again. Keep a copy of the file apart \
            from the data: without its keys, encrypted data can never be read again.

            Exit codes: 0 done, 1 refused, 64 wrong arguments, 74 the file cannot be written or \
            read, 78 the file's contents or permissions are invalid.
            """,
        subcommands: [KeysNew.self, KeysRotate.self, KeysRemove.self, KeysList.self]
    )
}

struct KeysNew: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "new",
        abstract: "Creates a keys file, or adds a new key to one.",
        discussion: """
            The first key of a new file is active. An added key is not: it must be on all nodes \
            before 'rotate'.
            """
    )

    @OptionGroup var keys: KeysFile

    func run() throws {
        keys.lock()
        guard let ring = keys.readIfExists() else {
            let first = KeyRing(active: .now)
            keys.write(first)
            printOutput("created \(keys.file) with the active key \(first.active)")
            printOutput("copy the file to all nodes, and keep a copy apart from the data")
            return
        }
        let added = try keys.change { () throws(KeyRingError) in
            try ring.addingKey(created: .now)
        }
        printOutput("added the key \(added.newest), which is not active")
        printOutput(
            "copy the file to all nodes and send SIGHUP to each holdfastd; then run 'rotate'"
        )
    }
}

struct KeysRotate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate",
        abstract: "Makes a key active: new data is encrypted with it.",
        discussion: "All nodes must have the key. Existing data still needs the previous key."
    )

    @OptionGroup var keys: KeysFile

    @Argument(help: "The key's id; without it, the newest key.")
    var key: String?

    func run() throws {
        keys.lock()
        let ring = keys.read()
        let id = key.map { parseKeyID($0) } ?? ring.newest
        guard id != ring.active else {
            printOutput("the key \(id) is already active")
            return
        }
        try keys.change { () throws(KeyRingError) in try ring.activating(id) }
        printOutput("the key \(id) is active in \(keys.file), instead of \(ring.active)")
        printOutput("copy the file to all nodes and send SIGHUP to each holdfastd")
        printOutput("keep the old key while any data is encrypted with it")
    }
}

struct KeysRemove: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Removes a key that is not active from the file.",
        discussion:
            "Data that is still encrypted with it, including backups, can never be read again."
    )

    @OptionGroup var keys: KeysFile

    @Argument(help: "The key's id.")
    var key: String

    func run() throws {
        keys.lock()
        let ring = keys.read()
        let id = parseKeyID(key)
        try keys.change { () throws(KeyRingError) in try ring.removing(id) }
        printOutput("removed the key \(id) from \(keys.file)")
    }
}

struct KeysList: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Lists the ids of the keys, when they were created, and which one is active."
    )

    @OptionGroup var keys: KeysFile

    @Flag(help: "Print one JSON object instead of text.")
    var json = false

    func run() {
        let ring = keys.read()
        printOutput(json ? [ring.json] : ring.lines)
    }
}

/// Parses a key's id from the command line. Invalid input may be a secret key, so it is not
/// printed.
private func parseKeyID(_ text: String) -> KeyID {
    guard let id = KeyID(text) else {
        fail(
            .usage("a key's id is 16 lower-case hexadecimal digits; see 'holdfast keys list FILE'")
        )
    }
    return id
}

/// The keys file, an argument of all subcommands.
struct KeysFile: ParsableArguments {
    @Argument(help: "The keys file.", completion: .file())
    var file: String

    /// Locks the file. Otherwise a concurrent change could overwrite a new key, making all data
    /// encrypted with that key unreadable.
    fileprivate func lock() {
        do {
            try KeyFile.lock(file)
        } catch {
            terminate(for: error)
        }
    }

    fileprivate func read() -> KeyRing {
        do {
            return try KeyFile.read(file)
        } catch {
            terminate(for: error)
        }
    }

    fileprivate func readIfExists() -> KeyRing? {
        do {
            return try KeyFile.read(file)
        } catch .missingFile {
            return nil
        } catch {
            terminate(for: error)
        }
    }

    fileprivate func write(_ ring: KeyRing) {
        do {
            try KeyFile.write(ring, to: file)
        } catch {
            terminate(for: error)
        }
    }

    /// Writes the changed keys, or reports why the change is refused.
    @discardableResult
    fileprivate func change(_ change: () throws(KeyRingError) -> KeyRing) throws -> KeyRing {
        let ring: KeyRing
        do {
            ring = try change()
        } catch {
            reportError("\(error)")
            throw ExitCode(1)
        }
        write(ring)
        return ring
    }

    private func terminate(for error: KeySourceError) -> Never {
        if case .io = error { fail(.disk("\(error)")) }
        fail(.configuration("\(error)"))
    }
}

extension KeyRing {
    fileprivate var lines: [String] {
        let header = "key".padded(20) + "made".padded(24) + "state"
        let lines = ids.map { key in
            "\(key.id)".padded(20) + "\(key.created)".padded(24)
                + (key.id == active ? "active" : "not active")
        }
        return [header] + lines
    }

    fileprivate var json: String {
        let keys = ids.map { key in
            "{\"id\":\("\(key.id)".quoted),\"created\":\("\(key.created)".quoted)"
                + ",\"createdUnixSeconds\":\(key.created.unixSeconds)"
                + ",\"active\":\(key.id == active)}"
        }
        return "{\"active\":\("\(active)".quoted),\"keys\":[\(keys.joined(separator: ","))]}"
    }
}
