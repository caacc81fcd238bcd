// Implements `holdfast certs`: certificates that clients need to trust the nodes.

import ArgumentParser
import ClusterConfig
import NodeBasics
import Sealing
import Transport

struct Certs: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Prints certificates of a cluster.",
        discussion: """
            Each node issues its own certificate from the cluster's keys file. Nothing has to be \
            renewed. Exit codes: 0 done, 78 an error in the configuration.
            """,
        subcommands: [CertsAuthority.self]
    )
}

struct CertsAuthority: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "ca",
        abstract: "Prints the certificate authorities of the cluster as a PEM file.",
        discussion: """
            Give the file to clients: 'redis-cli --tls --cacert FILE'. It contains no secret. \
            After adding a key, print it again before 'holdfast keys rotate'.
            """
    )

    @OptionGroup var cluster: ConfigurationOptions

    @Option(help: "A keys file to use instead of the configuration's.", completion: .file())
    var keys: String?

    func run() {
        var configuration = cluster.load()
        if let keys {
            configuration.transport = configuration.transport ?? .init()
            configuration.transport?.keys = .file(keys)
        }
        if let files = configuration.transport?.files {
            reportError(
                "warning: clients cannot verify the nodes with this authority, because the nodes "
                    + "present \(files.certificate) ('transport.certificate'). Give clients, and "
                    + "--ca, the authority that issued that certificate"
            )
        }
        do {
            let text = try Encryption.authorityPEM(of: configuration)
            printOutput(text.split(separator: "\n").map(String.init))
        } catch {
            fail(.configuration("the certificates cannot be created: \(error)"))
        }
    }
}
