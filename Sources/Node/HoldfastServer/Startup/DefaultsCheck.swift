// Refuses a start at which a default would harm a cluster that is in use:
//
//     default                                  harm
//     without users, only this machine         clients that the node has served are refused
//     `max-memory` is half of the memory       the node holds more, so all logins fail
//
// That takes a replay of the log, so the file `max-memory` has the limit of the last start, and
// whether that had `--insecure`. Only an earlier release, or that flag, serves other machines
// without users. If the limit has not fallen, a full node must start again.

import Bytes
import ClusterConfig
import ClusterStatus
import LogStore
import NodeBasics
import NodeData
import RaftCore
import Sealing
import StateMachine
import Transport

struct DefaultsCheck {
    private let configuration: ClusterConfiguration
    private let node: NodeConfiguration
    private let directory: String
    /// The text of the file.
    private let lastStart: String?

    private static let insecureMark = " insecure"

    private var path: String { directory + "/max-memory" }
    private var limit: Int { configuration.limits.inForce.memoryBytesMax }

    init(_ configuration: ClusterConfiguration, _ node: NodeConfiguration, _ directory: String) {
        (self.configuration, self.node, self.directory) = (configuration, node, directory)
        // An unreadable file only makes the check run.
        lastStart = (try? DurableFile.read(directory + "/max-memory", bytesMax: 64)).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    private var thisStart: String {
        "\(nominalLimit)" + (configuration.isInsecure ? Self.insecureMark : "")
    }

    /// Under `ulimit`, the default in force differs from start to start, and this does not.
    private var nominalLimit: Int {
        let configured = configuration.limits.memoryBytesMax
        return configured > 0
            ? configured : ServerLimits.defaultMemory(of: HostLimits().nominalBytes)
    }

    private var lastLimit: Int? { lastStart.flatMap { Int($0.prefix { $0 != " " }) } }
    private var wasInsecure: Bool { lastStart?.hasSuffix(Self.insecureMark) == true }

    private var checksAccess: Bool {
        guard !configuration.isInsecure, !node.isOnLoopback else { return false }
        return wasInsecure
            || lastStart == nil && (try? NewClusterMark(directory: directory).startsTogether) == nil
    }

    /// The memory that a machine reports differs a little from one boot to the next.
    private var checksMemory: Bool {
        configuration.limits.memoryBytesMax == 0 && nominalLimit < (lastLimit ?? .max) / 8 * 7
    }

    /// Checks the directory of a stopped node, and leaves it as it was.
    ///
    /// The replay may end the process, as at a fatal entry. If it `isStarting`, the next start then
    /// skips this check, and recovers in the usual way, which reports such an entry.
    func checkData(_ keys: SealingKeys, isStarting: Bool, progress: @escaping () -> Void)
        throws(FatalReason)
    {
        let needsAllGroups = checksMemory
        // A skipped command would crash the replay.
        guard checksAccess || needsAllGroups, configuration.skippedCommands.isEmpty else { return }
        var machines: [GroupID: StateMachine] = [:]
        // The recovery reports, or repairs, a directory that cannot be read.
        let contents = try? DirectoryContents.read(
            directory,
            keys: keys,
            progress: { _, _ in progress() },
            load: { (reader) throws(LogStoreError) in
                guard needsAllGroups || reader.group.rawValue == 0 else { return }
                machines[reader.group] = try StateMachine.load(reader, progress: progress)
            }
        )
        guard let contents,
            contents.node == NodeIdentity(cluster: configuration.cluster, node: node.id)
        else { return }
        if isStarting { try record(thisStart) }
        var (bytes, isOpen) = (0, false)
        for group in contents.groups {
            progress()
            guard var machine = machines.removeValue(forKey: group.group),
                let mark = try? group.replay(on: &machine)
            else { continue }
            bytes += machine.memoryBytes
            guard group.group.rawValue == 0, mark.position != .origin else { continue }
            isOpen =
                machine.userList.isEmpty
                && (wasInsecure || machine.level < .latest && !machine.isClosed)
        }
        if isStarting { try record(lastStart) }
        if isOpen, checksAccess { throw Self.lockOut }
        try checkMemory(bytes, against: limit)
    }

    /// Asks the process that has the directory. A node that does not answer gets the check at its
    /// next start.
    func checkRunningNode() async throws(FatalReason) {
        let encryption = Encryption(configuration)
        if checksAccess, await NodeProbe.servesEverybody(node, using: encryption) {
            throw Self.lockOut
        }
        // Its control group may have other limits than that of this process.
        guard let info = try? await InfoReply.fetch(node, using: encryption),
            case let memory = info.number("total_system_memory"), memory > 0
        else { return }
        try checkMemory(info.number("used_memory"), against: ServerLimits.defaultMemory(of: memory))
    }

    private func checkMemory(_ bytes: Int, against limit: Int) throws(FatalReason) {
        guard checksMemory, bytes >= limit else { return }
        throw .configuration(
            "\(node.name) holds \(bytes >> 20) MiB, and would refuse all logins: without "
                + "'limits.max-memory' its memory allows \(limit >> 20) MiB. "
                + "Nothing was changed. Add memory, or set a higher 'limits.max-memory'"
        )
    }

    private static let lockOut = FatalReason.configuration(
        "the cluster has no users and serves other machines, which a start would lock out. "
            + "Nothing was changed. Give the clients a login first (docs/operations/users.md), "
            + "or go on serving everybody with --insecure"
    )

    func recordStart() throws(FatalReason) { if lastStart != thisStart { try record(thisStart) } }

    private func record(_ start: String?) throws(FatalReason) {
        do throws(LogStoreError) {
            guard let start else { return try DurableFile.remove(path) }
            try DurableFile.replace(path, with: Array(start.utf8))
        } catch {
            // A full disk must not prevent the start. The next one then checks again.
            guard case .noSpace = error else { throw FatalReason(error) }
        }
    }
}
