// Installs an invitation for a proxy or for backups. Their units read the file `cluster.env`, whose
// variable CLUSTER has the tool's options. OTHERS has a proxy's for an old Redis.

import ArgumentParser
import ClusterStatus
import FoundationEssentials
import Glibc
import HoldfastAdmin
import HoldfastClient
import HoldfastProxy
import NodeBasics
import Sealing
import TextFiles
import Transport

struct ClientInvitation {
    private let invitation: Invitation
    private let directory: String
    /// The lines of `cluster.env` before this run.
    private let previous: [String]?
    /// The authorities in `ca.pem` before this run, and those of the invitation.
    private let authorities: (old: Set<[UInt8]>, new: Set<[UInt8]>)

    /// Throws if the directory has the files of another cluster.
    init(_ invitation: Invitation, in directory: String) throws(FatalReason) {
        (self.invitation, self.directory) = (invitation, directory)
        previous = try Installation.text(at: directory + "/cluster.env")?.trimmedLines
        let authority = try Installation.text(at: directory + "/ca.pem")
        authorities = (
            Invitation.authorities(in: authority), Invitation.authorities(in: invitation.authority)
        )
        // A restored cluster has another id, and the same authority.
        let isRelated = !authorities.old.isDisjoint(with: authorities.new)
        guard isUpdate || isRelated || authority == nil && previous == nil else {
            throw .refused(
                "\(directory) has the files of another cluster. If nothing needs them, move "
                    + "them away"
            )
        }
    }

    /// Whether the machine has joined this cluster before.
    var isUpdate: Bool { previousValue("CLUSTER_ID") == invitation.cluster }

    private func previousValue(_ name: String) -> String? {
        previous?.first { $0.utf8.starts(with: "\(name)=".utf8) }
            .flatMap { String($0.utf8.dropFirst(name.utf8.count + 1)) }
    }

    private var options: [String] {
        invitation.seeds.flatMap { ["--node", $0] }
            + (invitation.authority == nil ? [] : ["--ca", directory + "/ca.pem"])
            + (invitation.user.map { ["--user", $0, "--password-file", directory + "/password"] }
                ?? [])
    }

    var words: String { options.map(\.shellWord).joined(separator: " ") }

    var changesOthers: Bool { invitation.others != nil }

    /// The proxy's options for an old Redis: those of the invitation, or else the earlier ones.
    var othersWords: String? {
        guard let words = invitation.others else { return previousValue("OTHERS") }
        let listen = invitation.listen.map { ["--listen", $0] } ?? []
        return (words + listen).map(\.shellWord).joined(separator: " ")
    }

    /// The port at which the proxy will listen; `nil` for a socket, or with earlier options.
    var port: Int? {
        let address = invitation.listen.flatMap { try? ListenAddress($0) } ?? .usual
        guard case .loopback(_, let port) = address, changesOthers || othersWords == nil else {
            return nil
        }
        return port
    }

    func install(with files: inout Installation) async throws {
        do {
            _ = try invitation.others.flatMap { try OthersOptions.parse($0).read() }
        } catch {
            throw FatalReason.configuration("\(error)")
        }
        try await checkWithCluster()
        let variables = """
            # Written by 'holdfast join'.
            CLUSTER_ID=\(invitation.cluster)
            CLUSTER_USER=\(invitation.user ?? "")
            CLUSTER=\(words)\(othersWords.map { "\nOTHERS=\($0)" } ?? "")

            """
        let contents = [
            ("cluster.env", variables),
            ("ca.pem", authorities.old == authorities.new ? nil : invitation.authority),
            ("password", invitation.password),
        ]
        for case (let name, let text?) in contents {
            try files.write(text, to: "\(directory)/\(name)", isSecret: name == "password")
        }
    }

    /// The user that this machine no longer needs. The role `backup` cannot remove it.
    var previousUser: String? {
        previousValue("CLUSTER_USER").flatMap { $0.isEmpty || $0 == invitation.user ? nil : $0 }
    }

    /// Connects as the proxy or the backups will. The cluster may still be starting.
    private func checkWithCluster() async throws {
        let authority = FileManager.default.temporaryDirectory.appending(
            path: "holdfast-\(UUID()).pem"
        )
        defer { unlink(authority.path) }
        try invitation.authority?.write(to: authority, atomically: false, encoding: .utf8)
        let login = invitation.user.map { (name: $0, password: invitation.password ?? "") }
        let encryption = Encryption(
            trusting: invitation.authority == nil ? nil : authority.path,
            as: login,
            guardsPasswords: true
        )
        let seeds = invitation.seeds.compactMap { NodeAddress($0) }.map { ($0.host, $0.port) }
        do {
            let access = ProxyAccess(encryption, login: login)
            let found = try await ProxyStart.find(
                seeds: seeds,
                access,
                checksPorts: invitation.kind == .proxy
            )
            guard found.cluster != invitation.cluster else { return }
        } catch {
            switch error.cause {
            case .login, .role:
                throw FatalReason.refused(
                    "the invitation is outdated: its user or password has changed since. Make "
                        + "a new one"
                )
            case .distrust:
                throw FatalReason.refused(
                    "the invitation is outdated, because the keys have changed, or another "
                        + "cluster has its addresses (\(error)). Make a new one"
                )
            case .otherCluster: break
            case nil:
                throw FatalReason.unavailable(
                    "no node answers (\(error)). Start the nodes, or open their ports"
                )
            }
        }
        throw FatalReason.refused(
            "another cluster has the addresses of the invitation. Make a new one there"
        )
    }
}
