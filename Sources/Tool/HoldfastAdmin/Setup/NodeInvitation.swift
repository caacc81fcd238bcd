// Installs an invitation for a node. It must never replace the files of another cluster, lose a
// key, or let a member come back without its data.

package import ClusterConfig
import ClusterStatus
import Glibc
import LogStore
package import NodeBasics
import Sealing
import TextFiles
import Transport

package struct NodeInvitation {
    private let invitation: Invitation
    package let path: String
    package let configuration: ClusterConfiguration
    package let node: NodeConfiguration
    package let data: String

    /// `name` is the value of `--node`.
    package init(_ invitation: Invitation, in directory: String, name: String?) throws(FatalReason)
    {
        (self.invitation, path) = (invitation, "\(directory)/\(ClusterConfiguration.fileName)")
        do {
            configuration = try ClusterConfiguration(
                yaml: invitation.configuration ?? "",
                file: path
            )
            node = try NodeChoice(option: name, in: configuration).require().node
            data = try node.directory(overriddenBy: nil)
        } catch let reason as FatalReason {
            throw reason
        } catch {
            throw .configuration("the invitation's configuration cannot be used: \(error)")
        }
    }

    package func install(with files: inout Installation) throws(FatalReason) {
        if let text = try Installation.text(at: path) {
            let id = try? ClusterConfiguration(yaml: text, file: path).cluster
            guard id == configuration.cluster else {
                let owner =
                    id.map { "belongs to cluster \($0.text), not to \(invitation.cluster)" }
                    ?? "is not a valid configuration"
                throw .refused(
                    "\(path) \(owner). If nothing needs it, move it and its keys away"
                )
            }
            if text.trimmedLines != invitation.configuration?.trimmedLines,
                let status = FileStatus(path),
                Double(status.changeSeconds) + Double(status.changeNanoseconds) / 1e9
                    > invitation.createdAt
            {
                throw .refused(
                    "the invitation is outdated: \(path) has changed since it was made. Make a new "
                        + "one, or if it is new, correct the clocks"
                )
            }
        }
        for (file, text) in zip(configuration.keysFiles, invitation.keys) {
            try prepare(file, for: text, &files)
            try files.write(text, to: file, isSecret: true)
        }
        try files.write(invitation.configuration ?? "", to: path)
    }

    /// Allows only the steps of a change of keys: newer keys come, older ones go, and the active
    /// one advances. Keys that go stay beside the file, as after `holdfast keys remove`.
    private func prepare(_ file: String, for new: String, _ files: inout Installation)
        throws(FatalReason)
    {
        guard let old = try Installation.text(at: file) else { return }
        let rings = [old, new].compactMap { try? KeyRing(decoding: Array($0.utf8)) }
        let ids = rings.map { $0.ids.map(\.id) }
        guard rings.count == 2, let start = ids[0].firstIndex(of: ids[1][0]),
            ids[1].starts(with: ids[0][start...]),
            !ids[1].drop(while: { $0 != rings[1].active }).dropFirst().contains(rings[0].active)
        else {
            throw .refused(
                "\(file) has newer keys than the invitation, or those of another cluster. Make a "
                    + "new one, on the node whose keys were changed last"
            )
        }
        let removed = RemovedKeys(of: file)
        for id in ids[0][..<start] {
            files.willCreate(removed.path(of: id))
            do { try removed.keep(try rings[0].only(id)) } catch {
                throw .disk("\(error)")
            }
        }
    }

    /// Compares the installed files with the nodes that answer; those of a new cluster may all be
    /// down. Returns the arguments of the tool that make this node a member, if it is none yet.
    package func checkWithCluster() async throws(FatalReason) -> String? {
        let view = await MembershipView.fetch(KnownCluster(configuration))
        if view.reports.isEmpty,
            let problem = view.problems.values.first(where: { $0.cause != nil })
        {
            throw .refused(
                "the nodes refuse the invitation (\(problem)). The keys have changed since it was "
                    + "made, or another cluster has these addresses"
            )
        }
        let members = view.members.compactMap(\.node)
        if let change = view.member(missingFrom: configuration).map({ "\($0.name) has joined" })
            ?? (view.isRemoved(node.id) ? "\(node.name) was removed" : nil)
        {
            throw .refused(
                "the invitation is outdated: \(change). Make a new one, on the node that joined "
                    + "last"
            )
        }
        let name = node.name.shellWord
        guard members.contains(where: { $0.id == node.id }) else {
            let hasNamesake = members.contains { $0.name == node.name }
            return !node.joins
                ? nil
                : hasNamesake
                    ? "members replace --node \(name) --by \(name)" : "members add --node \(name)"
        }
        // A cluster holds no election before it has met all its nodes.
        let hasRun = view.reports.values.joined().contains { $0.term > 0 }
        guard access(data + "/identity", F_OK) == 0 || !hasRun else {
            throw .refused(
                "\(node.name) has run before, but \(data) is empty. Mount its disk; if that is "
                    + "lost, use 'holdfast invite node --replace \(name)'"
            )
        }
        return nil
    }
}

extension ClusterConfiguration {
    package var keysFiles: [String] {
        [atRest.source, transport?.keys].compactMap {
            if case .file(let path)? = $0 { path } else { nil }
        }
    }
}
