// Implements `holdfast invite`: prints what another machine needs for its part, and no more.

import ArgumentParser
import ClusterConfig
import ClusterStatus
import Glibc
import HoldfastAdmin
import HoldfastClient
import HoldfastProxy
import NodeBasics
import Sealing
import Secrets
import TextFiles
import Transport

struct Invite: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Prints what another machine needs to run a node, a proxy or the backups.",
        discussion: """
            Run it as root on a node, and pass the output to 'holdfast join':

              holdfast invite node | ssh root@HOST holdfast join -

            The invitation for a node has the cluster's keys, and that for backups a password. \
            Delete it if you have stored it.
            """,
        subcommands: [InviteNode.self, InviteProxy.self, InviteBackups.self]
    )
}

struct InviteNode: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "node",
        abstract: "Invites a node: the configuration and the keys.",
        discussion: """
            --add and --replace first change the list of nodes in this machine's configuration. \
            Without them, the invitation sets up any node of that list, or updates its files.
            """
    )

    @OptionGroup var file: ConfigurationOptions

    @Option(
        help: .init("Add a node at this name or address to a running cluster.", valueName: "host")
    )
    var add: String?

    @Option(
        help: .init(
            "Give this node a new id, because its disk or machine is lost.",
            valueName: "name"
        )
    )
    var replace: String?

    @Option(help: "With --add: the node's name (default: n and its id).")
    var name: String?

    @Option(help: "With --replace: the name or address of the new machine (default: the same).")
    var host: String?

    @Option(help: "With --add or --replace: the node's zone.")
    var zone: String?

    @Option(help: "With --add or --replace: the data directory (default: like the other nodes).")
    var data: String?

    func validate() throws {
        guard add == nil || replace == nil, name == nil || add != nil,
            host == nil || replace != nil,
            (zone ?? data) == nil || (add ?? replace) != nil
        else {
            throw ValidationError(
                "give --add HOST with --name, or --replace NAME with --host; both take --zone and "
                    + "--data"
            )
        }
    }

    func run() async throws {
        let cluster = file.load()
        let keys = try cluster.keysFiles.map {
            String(decoding: try KeyFile.read($0).encoded, as: UTF8.self)
        }
        var text = try file.selfContainedText()
        if (add ?? replace) != nil { text = try await changeNodes(of: cluster, in: text) }
        var invitation = Invitation(.node, cluster: cluster.cluster.text)
        (invitation.configuration, invitation.keys) = (text, keys)
        invitation.show()
    }

    private func changeNodes(of cluster: ClusterConfiguration, in text: String) async throws
        -> String
    {
        let known = KnownCluster(cluster)
        await known.requireAccess()
        let view = await MembershipView.fetch(known)
        guard !view.members.isEmpty else {
            throw FatalReason.unavailable("nothing was done: no member answers\(view.causes)")
        }
        if let other = view.member(missingFrom: cluster) {
            throw FatalReason.configuration(
                "this machine's configuration lacks the member \(other.name): run this on that "
                    + "node"
            )
        }
        if let old = view.members.first(where: { $0.node?.name == replace }), replace != nil,
            view.isAnswering(old.id)
        {
            throw CommandFailure(
                "nothing was done: \(replace ?? "") is running. To replace it, first stop it "
                    + "permanently"
            )
        }
        var list = NodeList(cluster, highestID: view.highestID)
        var changed = replace ?? ""
        if let add {
            changed = try list.add(host: add, name: name, zone: zone, data: data)
        } else {
            try list.replace(changed, host: host, zone: zone, data: data)
        }
        let path = absolutePath(file.path ?? "")
        let new = try list.written(into: text, path: file.path ?? "")
        var files = try Installation(in: splitPath(path).directory)
        try files.write(new, to: path)
        try files.finish(keeping: path)
        reportError(
            "\(path) now has \(changed), with the id "
                + "\(list.configuration.node(named: changed)?.number ?? 0)"
        )
        return new
    }
}

/// The options of the invitations without keys.
struct ClientInvitationOptions: ParsableArguments {
    @OptionGroup var file: ConfigurationOptions

    @Option(help: "With 'transport.certificate': a PEM file of its authority.", completion: .file())
    var ca: String?

    func invitation(_ kind: Invitation.Kind, to cluster: ClusterConfiguration) throws -> Invitation
    {
        var invitation = Invitation(kind, cluster: cluster.cluster.text)
        invitation.seeds = cluster.nodes.map {
            "\(NodeAddress(host: $0.host, port: $0.clusterPort))"
        }
        guard ca != nil || cluster.transport?.files == nil else {
            throw FatalReason.usage(
                "the nodes present your own certificate: name its authority with --ca"
            )
        }
        do {
            if let ca {
                invitation.authority = try FileText.read(ca, bytesMax: Invitation.bytesMax / 4)
            } else if let transport = cluster.transport, transport.clients != .plain {
                invitation.authority = try Encryption.authorityPEM(of: cluster)
            }
        } catch {
            throw FatalReason.configuration(
                "the certificate authority cannot be read: "
                    + ((error as? FileText.ReadError)?.reason ?? "\(error)")
            )
        }
        return invitation
    }
}

struct InviteProxy: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "proxy",
        abstract: "Invites an application's machine: the nodes' addresses and their authority.",
        discussion: """
            The files of --others are those on that machine. A later invitation without --others \
            leaves these options as they are.
            """
    )

    @OptionGroup var options: ClientInvitationOptions
    @OptionGroup var others: OthersOptions

    @Option(
        help: "With --others: the proxy's loopback HOST:PORT, or the path of a Unix socket.",
        transform: { try ListenAddress($0) }
    )
    var listen: ListenAddress?

    func validate() throws {
        guard listen == nil || others.url != nil else {
            throw ValidationError("--listen needs --others")
        }
        try others.check(against: listen ?? .usual)
        guard others.server.passwordFile != nil, case .loopback = listen ?? .usual else { return }
        throw ValidationError(
            "with --others-password-file, every process of that machine would be logged in. Let "
                + "the application log in itself, or --listen on a Unix socket"
        )
    }

    func run() throws {
        var invitation = try options.invitation(.proxy, to: options.file.load())
        if others.url != nil { invitation.others = others.words }
        invitation.listen = listen?.description
        invitation.show()
    }
}

struct InviteBackups: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backups",
        abstract: "Invites the machine for backups: adds a user for it, and gives it no keys.",
        discussion: "Each invitation has a new user, with the role 'backup'."
    )

    @OptionGroup var options: ClientInvitationOptions

    func run() async throws {
        let cluster = options.file.load()
        var invitation = try options.invitation(.backups, to: cluster)
        let known = KnownCluster(cluster)
        let status = await poll(for: .seconds(10), every: .milliseconds(250)) {
            await known.requireAccess()
        } until: {
            $0.hasAllLeaders
        }
        let secret = PasswordVerifier.generate()
        let taken = try await known.users().map(\.name)
        var name = "backups"
        if taken.contains(where: { $0.hasPrefix(name) }) {
            name += "-\(Int.random(in: 100_000...999_999))"
        }
        guard try await known.changeUser(["ADD", name, "backup", secret.verifier.text]) else {
            throw CommandFailure("nothing was done: the user '\(name)' exists. Run this again")
        }
        if taken.isEmpty {
            reportError(
                "'\(name)' is the cluster's first user: all clients must log in from now on"
            )
        }
        // Before the output, because 'join' logs in at once.
        await UserChangeWatch(before: status).finish(known, changing: "users")
        (invitation.user, invitation.password) = (name, secret.password)
        invitation.show()
    }
}

extension ConfigurationOptions {
    /// Returns the file's text. Throws if another machine could not read it alone.
    fileprivate func selfContainedText() throws -> String {
        do {
            let text = try ClusterConfiguration.read(path ?? "")
            _ = try ClusterConfiguration(
                yaml: text,
                file: "/dev/null/" + ClusterConfiguration.fileName
            )
            return text
        } catch {
            throw FatalReason.configuration(
                "an invitation needs the cluster's ids in the configuration itself: "
                    + "\(error.problem)"
            )
        }
    }
}

extension Invitation {
    fileprivate func show() {
        // A shell creates the file of `> FILE` for all users to read.
        var status = stat()
        if kind != .proxy, fstat(STDOUT_FILENO, &status) == 0, status.st_mode & S_IFMT == S_IFREG {
            fchmod(STDOUT_FILENO, 0o600)
        }
        printOutput(lines, adviceIfLost: "run it again")
    }
}
