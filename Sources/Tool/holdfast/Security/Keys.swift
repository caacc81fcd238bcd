// Implements the commands of `holdfast keys` that read or change a keys file. They contact no node,
// so they cannot know which step is safe, and refer to `KeysStatus` for the next one.
//
// They must never print a key, or destroy one.

import ArgumentParser
import Bytes
import LogStore
import NodeBasics
import Sealing
import TextFiles

struct Keys: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Creates, rotates, removes and lists the keys that encrypt data at rest.",
        discussion: """
            To change the key, run 'new'. Then run 'status' and do what it prints, until it names \
            no further step. Keep a copy of the file apart from the data: without its keys, \
            encrypted data can never be read again.

            Exit codes: 0 done, 1 refused, 64 wrong arguments, 74 the file cannot be written or \
            read, 78 the file's contents or permissions are invalid.
            """,
        subcommands: [
            KeysNew.self, KeysStatus.self, KeysRotate.self, KeysRemove.self, KeysAdd.self,
            KeysList.self,
        ]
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
        guard let ring = keys.readIfExists(keys.file) else {
            let first = KeyRing(active: .now)
            keys.write(first)
            printOutput("created \(keys.file) with the active key \(first.active)")
            printOutput("copy the file to all nodes, and keep a copy apart from the data")
            return
        }
        let added = try ring.addingKey(created: .now)
        keys.write(added)
        printOutput("added the key \(added.newest), which is not active")
        printOutput("before 'rotate', all nodes need it, and clients with TLS need a new ca.pem")
        keys.printNextStep()
    }
}

struct KeysRotate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rotate",
        abstract: "Makes a key active: new data is encrypted with it.",
        discussion: """
            All nodes must have the key, and clients with TLS its authority: see 'status'. \
            Existing data still needs the previous key.
            """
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
        keys.write(try ring.activating(id))
        printOutput("the key \(id) is active in \(keys.file), instead of \(ring.active)")
        printOutput("a node that reads this file locks out TLS clients that lack the new ca.pem")
        keys.printNextStep()
    }
}

struct KeysRemove: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove",
        abstract: "Moves a key that is not active to a file of its own.",
        discussion:
            "That file is FILE.removed-KEY. Older backups need it: see 'holdfast restore --keys'."
    )

    @OptionGroup var keys: KeysFile

    @Argument(help: "The key's id.")
    var key: String

    func run() throws {
        keys.lock()
        let ring = keys.read()
        let id = parseKeyID(key)
        let removed = RemovedKeys(of: keys.file)
        let (rest, single) = (try ring.removing(id), try ring.only(id))
        // First, so that a crash leaves the key in both files instead of in neither.
        orExit { try removed.keep(single) }
        keys.write(rest)
        printOutput("removed the key \(id) from \(keys.file)")
        printOutput("it is now in \(removed.path(of: id)): keep that as long as older backups")
        keys.printNextStep()
    }
}

struct KeysAdd: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "add",
        abstract: "Adds a removed key again, or a key of another file. It does not become active."
    )

    @OptionGroup var keys: KeysFile

    @Argument(help: "The key's id.")
    var key: String

    @Option(
        help: "The keys file that has the key (default: FILE.removed-KEY).",
        completion: .file()
    )
    var from: String?

    func run() throws {
        keys.lock()
        let ring = keys.read()
        let id = parseKeyID(key)
        guard !ring.contains(id) else {
            return printOutput("\(keys.file) already has the key \(id)")
        }
        let path = from ?? RemovedKeys(of: keys.file).path(of: id)
        guard let other = keys.readIfExists(path) else {
            fail(.usage("\(path) does not exist: pass --from with a file that has the key \(id)"))
        }
        keys.write(try ring.adding(id, from: other))
        printOutput("added the key \(id), which is not active")
        keys.printNextStep()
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
        printOutput(json ? [ring.json.encoded] : ring.lines)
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
    fileprivate func lock() { orExit { try KeyFile.lock(file) } }

    fileprivate func printNextStep() {
        printOutput([
            "before you copy the file, ask the nodes for the next step (with --config, if needed):",
            "     holdfast keys status \(file.shellWord)",
        ])
    }

    func read() -> KeyRing { orExit { try KeyFile.read(file) } }

    fileprivate func readIfExists(_ path: String) -> KeyRing? {
        orExit {
            do { return try KeyFile.read(path) } catch KeySourceError.missingFile { return nil }
        }
    }

    fileprivate func write(_ ring: KeyRing) {
        orExit {
            guard FileStatus(file) == nil,
                let group = FileStatus(splitPath(absolutePath(file)).directory)?.inheritedGroup
            else { return try KeyFile.write(ring, to: file) }
            // The directory belongs to a service, which must read the keys.
            try KeyFile.create(ring, at: file, for: group)
        }
    }

}

/// Ends the process if an access to a keys file fails.
private func orExit<Value>(_ access: () throws -> Value) -> Value {
    do {
        return try access()
    } catch {
        if case KeySourceError.io = error { fail(.disk("\(error)")) }
        fail(.configuration("\(error)"))
    }
}

extension KeyRing {
    fileprivate var lines: [String] {
        let rows = ids.map {
            ["\($0.id)", "\($0.created)", $0.id == active ? "active" : "not active"]
        }
        return columns([["key", "made", "state"]] + rows)
    }

    fileprivate var json: JSON {
        let keys = ids.map { key -> JSON in
            [
                "id": .text("\(key.id)"), "created": .text("\(key.created)"),
                "createdUnixSeconds": .number(key.created.unixSeconds),
                "active": .flag(key.id == active),
            ]
        }
        return ["active": .text("\(active)"), "keys": .list(keys)]
    }
}
