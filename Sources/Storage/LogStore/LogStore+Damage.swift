// Sets a damaged journal aside: moves it to a directory `damaged-N` and marks all groups as
// repairing. The node then continues from its snapshots and fetches its logs from other nodes.
//
// That is safe only if the node still knows its votes, so the vote file must be up to date. A disk
// that lost rows may have lost votes, too. Two checks look for that:
// - the sidecar (the file `durable`) must not count more writes than the vote file does;
// - the rows that are still readable must not contain later votes than the vote file.

import Glibc
import RaftCore
package import Sealing

extension LogStore {
    /// Sets the journal of a directory aside, so that the next `open` creates a new one, with
    /// repairing groups. Returns the directory that now holds the old journal. Throws
    /// `LogStoreError.damage` if the node cannot continue because it does not know its votes.
    ///
    /// After a crash at any point, the directory is either still damaged or ready for a new
    /// journal: the groups are marked as repairing before anything is moved.
    package static func setJournalAside(
        directory path: String,
        identity: NodeIdentity,
        groupCount: Int,
        keys: SealingKeys
    ) throws(LogStoreError) -> String {
        let identity = Identity(node: identity, groupCount: groupCount)
        let directory = try DataDirectory(path: path, identity: identity)
        defer { directory.close() }
        var votes = try VoteFile(path: directory.votesPath, groupCount: groupCount)
        defer { votes.close() }
        // If an earlier call was interrupted, the sidecar may already have been moved.
        let isResuming =
            votes.records.allSatisfy(\.isRepairing) && access(directory.sidecarPath, F_OK) != 0
        if !isResuming {
            let contents = (votes.writes, votes.records)
            try requireCurrentVotes(contents, in: path, directory.identity, keys)
        }
        try votes.markAllRepairing()
        let target = try makeDirectory(in: path)
        for name in [DataDirectory.databaseName, DataDirectory.walName, DataDirectory.sidecarName] {
            guard rename(path + name, target + name) == 0 || errno == ENOENT else {
                throw .systemError("rename of \(path + name)")
            }
        }
        try DataDirectory.sync(target)
        try directory.sync()
        return target
    }

    /// Throws `Damage.oldVotes` if the sidecar or the journal contains later votes.
    static func requireCurrentVotes(
        _ votes: VoteFile.Contents,
        in path: String,
        _ identity: Identity,
        _ keys: SealingKeys
    ) throws(LogStoreError) {
        let contents = try Sidecar.contents(of: path + DataDirectory.sidecarName)
        guard votes.writes >= contents.votes else { throw .damage(.oldVotes) }
        let database = path + DataDirectory.databaseName
        guard access(database, F_OK) == 0 else { return }
        // The hard states in the readable rows, up to the first unreadable one.
        var states: [GroupID: HardState] = [:]
        do {
            _ = try JournalReader.inspect(database, contents.row, identity, keys, progress: nil) {
                for part in $0.parts { states[part.group] = part.hardState }
            }
        } catch {
            // The journal is known to be damaged; other errors are unexpected.
            let reason = failure("reading the journal", error)
            guard case .damage = reason else { throw reason }
        }
        guard states.allSatisfy({ votes.records[Int($0.rawValue)].covers($1) }) else {
            throw .damage(.oldVotes)
        }
    }

    /// Whether `damaged-1` exists. `false` proves nothing, because the operator may remove it.
    static func hasSetAsideJournal(in path: String) -> Bool {
        access("\(path)/damaged-1", F_OK) == 0
    }

    /// Creates a directory for the files that are set aside.
    private static func makeDirectory(in path: String) throws(LogStoreError) -> String {
        var number = 1
        while true {
            let target = "\(path)/damaged-\(number)"
            if mkdir(target, 0o700) == 0 { return target }
            guard errno == EEXIST else { throw .systemError("making the directory \(target)") }
            number += 1
        }
    }
}
