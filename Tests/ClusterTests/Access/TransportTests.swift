// Connections over TLS: between nodes, from clients, and from the operator's tool. Wrong
// certificates are refused, and other connections continue.

import ClusterConfig
import ClusterStatus
import Crypto
import Foundation
import HoldfastAdmin
import HoldfastClient
import Logging
import SwiftASN1
import TestConditions
import Testing
import X509

@Suite("Encrypted connections", .realTime, .serialized)
struct TransportTests {
    private static let encrypted = "transport: {peers: tls, clients: tls}"

    @Test("carry everything, and plain text is refused with a helpful error")
    func everything() async throws {
        try await TestCluster.withClient(settings: [Self.encrypted]) { cluster, client in
            let login = try await client.sessions.create(for: "alice")
            for key in 0..<20 { try await client.set("key-\(key)", Array("\(key)".utf8)) }
            let leader = try await cluster.leader(of: "key-1")
            _ = try cluster.crash(leader)
            #expect(try await client.get("key-1") == Array("1".utf8))
            guard case .valid = try await client.sessions.validate(login.token) else {
                Issue.record("the session is not valid after a crash")
                return
            }
            try cluster.start(leader)
            try await cluster.waitUntilReady()
            let plain = try RawClient(port: cluster.clusterPort(of: "n1"))
            plain.send(command: ["PING"])
            #expect(plain.line() == "-ERR this port accepts TLS connections only")
            try askWithoutConfiguration(cluster)
        }
    }

    /// Runs commands as from a host that has only the authority's certificate.
    private func askWithoutConfiguration(_ cluster: TestCluster) throws {
        let address = "127.0.0.1:\(try cluster.clusterPort(of: "n1"))"
        let authority = try cluster.holdfast(
            ["certs", "ca", "--config", cluster.configurationPath]
        )
        #expect(authority.code == 0)
        let file = cluster.directory + "/ca.pem"
        try authority.text.write(toFile: file, atomically: true, encoding: .utf8)
        let status = try cluster.holdfast(["status", "--node", address, "--ca", file])
        #expect(status.code == 0, "\(status.text)")
        let plain = try cluster.holdfast(["status", "--node", address])
        #expect(plain.code != 0 && plain.text.contains("TLS"), "\(plain.text)")
    }

    @Test("replace plain text in a running cluster, node by node")
    func migration() async throws {
        try await TestCluster.with { cluster in
            try cluster.write(0..<20)
            var old = "reactors: 2"
            for mode in ["both", "tls"] {
                let new = "reactors: 2\ntransport: {peers: \(mode), clients: \(mode)}"
                try cluster.reconfigure(old, new)
                old = new
                let current = try ClusterConfiguration(path: cluster.configurationPath)
                for name in cluster.names {
                    #expect(try cluster.terminate(name) == 0)
                    try cluster.start(name)
                    // In between, some nodes still have the previous setting.
                    try await cluster.wait(or: try cluster.words(name)) {
                        await ClusterStatus.fetch(current).isReady
                    }
                }
            }
            try await cluster.withClient { client in
                for key in 0..<20 {
                    let value = try await client.get("key-\(key)")
                    #expect(value == Array("\(key)".utf8))
                }
            }
        }
    }

    @Test("refuse a node that has other keys")
    func otherKeys() async throws {
        let transport = "transport: {peers: tls, clients: tls, keys-file: keys}"
        let settings = [transport, "at-rest: {encryption: off}"]
        try await TestCluster.with(settings: settings) { cluster in
            _ = try cluster.terminate("n3")
            let other = cluster.directory + "/other"
            #expect(try cluster.holdfast(["keys", "new", other]).code == 0)
            try cluster.reconfigure("keys-file: keys", "keys-file: other")
            try cluster.start("n3")
            try await cluster.wait(for: "the TLS handshake of a peer failed", from: "n1")
            try cluster.reconfigure("keys-file: other", "keys-file: keys")
            _ = try cluster.terminate("n3")
            try cluster.start("n3")
            try await cluster.waitUntilReady()
        }
    }

    @Test("use the operator's certificate, and a new one when its file changes")
    func ownCertificate() async throws {
        let files = "certificate: own.pem, private-key: own.key"
        let settings = ["transport: {peers: tls, clients: tls, \(files)}"]
        try await NodePermits.shared.hold(3) {
            let cluster = try TestCluster(settings: settings)
            defer { cluster.remove() }
            let first = try Self.writeCertificate(cluster.directory, days: 10)
            for name in cluster.names { try cluster.start(name) }
            try await cluster.waitUntilReady()
            try await Self.expect(cluster, trusting: first)
            try Self.expectToolToConnectOrExplain(cluster)
            // This key does not belong to the certificate, so the previous pair stays in use.
            let key = cluster.directory + "/own.key"
            let good = try String(contentsOfFile: key, encoding: .utf8)
            try P256.Signing.PrivateKey().pemRepresentation
                .write(toFile: key, atomically: true, encoding: .utf8)
            for name in cluster.names { try cluster.signal(name, SIGHUP) }
            try await cluster.wait(for: "the previous ones stay in use", from: "n1")
            try await Self.expect(cluster, trusting: first)
            try good.write(toFile: key, atomically: true, encoding: .utf8)
            let second = try Self.writeCertificate(cluster.directory, days: 20)
            try await Self.withClient(cluster, trusting: first) { client in
                try await Self.connect(client, toLeadersOf: cluster)
                try await cluster.reload(saying: Self.wereRead)
                // The client does not trust the new certificate, so it could not connect again.
                try await Self.use(client)
            }
            try await Self.expect(cluster, trusting: second)
        }
    }

    /// Runs the tool against nodes that present a certificate of a private authority.
    private static func expectToolToConnectOrExplain(_ cluster: TestCluster) throws {
        let config = ["--config", cluster.configurationPath]
        let withKeys = try cluster.holdfast(["policy", "list"] + config)
        #expect(withKeys.code == 0, "\(withKeys.text)")
        let derived = try cluster.holdfast(["certs", "ca"] + config)
        #expect(derived.text.contains("clients cannot verify the nodes"))
        let (useless, own) = (cluster.directory + "/ca.pem", cluster.directory + "/own.pem")
        try derived.text.write(toFile: useless, atomically: true, encoding: .utf8)
        let port = try cluster.clusterPort(of: "n1")
        for (arguments, cause) in [
            (config + ["--ca", useless], "not from a trusted authority"),
            (["--node", "localhost:\(port)", "--ca", own], "for other names"),
            (["--node", "127.0.0.1:\(port)"], "TLS connections only"),
        ] {
            let result = try cluster.holdfast(["policy", "list"] + arguments)
            #expect(result.code == 69 && result.text.contains(cause), "\(result.text)")
            #expect(result.text.contains("--ca"), "\(result.text)")
        }
    }

    @Test("survive a change of the cluster's keys")
    func newKey() async throws {
        try await TestCluster.withClient(settings: [Self.encrypted]) { cluster, client in
            try await Self.connect(client, toLeadersOf: cluster)
            for verb in ["new", "rotate"] {
                #expect(try cluster.holdfast(["keys", verb, cluster.keysPath]).code == 0)
                try await cluster.reload(saying: Self.wereRead)
            }
            // The client trusts only the old authority, so it could not connect again.
            try await Self.use(client)
            try await cluster.withClient { try await Self.use($0) }
        }
    }

    private static let wereRead = "certificates read again"

    /// Opens all connections that the client will need. Until each group has its preferred leader,
    /// leadership can still move to a node that the client has not used.
    private static func connect(_ client: HoldfastClient, toLeadersOf cluster: TestCluster)
        async throws
    {
        try await cluster.wait(or: "the groups do not have their preferred leaders") {
            let status = await ClusterStatus.fetch(cluster.configuration)
            let names = cluster.names
            return (0..<cluster.configuration.groupCount).allSatisfy {
                status.leader(of: $0)?.name == names[$0 % names.count]
            }
        }
        try await use(client)
    }

    /// Uses keys of all nodes.
    private static func use(_ client: HoldfastClient) async throws {
        for key in 0..<20 {
            try await client.set("key-\(key)", [1])
            #expect(try await client.get("key-\(key)") == [1])
        }
    }

    @Test("an expired or missing certificate ends startup with exit code 78")
    func badCertificate() throws {
        let files = "certificate: own.pem, private-key: own.key"
        let cluster = try TestCluster(nodeCount: 1, settings: ["transport: {\(files)}"])
        defer { cluster.remove() }
        try cluster.start("n1")
        #expect(try cluster.wait("n1") == 78)
        _ = try Self.writeCertificate(cluster.directory, days: -1)
        try cluster.start("n1")
        #expect(try cluster.wait("n1") == 78)
        #expect(try cluster.words("n1").contains("has expired"))
        #expect(!FileManager.default.fileExists(atPath: cluster.data("n1")))
    }

    private static func expect(_ cluster: TestCluster, trusting authority: String) async throws {
        try await withClient(cluster, trusting: authority) { try await use($0) }
    }

    private static func withClient(
        _ cluster: TestCluster,
        trusting authority: String,
        _ body: (HoldfastClient) async throws -> Void
    ) async throws {
        let seeds = cluster.configuration.nodes.map { (host: $0.host, port: $0.clusterPort) }
        var configuration = HoldfastClient.Configuration(seeds: seeds)
        configuration.tls = .authority(pem: authority)
        configuration.deadline = .seconds(60)
        try await HoldfastClient.withClient(
            configuration: configuration,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        ) { client in try await body(client) }
    }

    /// Writes a self-signed certificate for this host and its key. Returns the certificate.
    static func writeCertificate(_ directory: String, days: Double, names: [String] = []) throws
        -> String
    {
        let key = P256.Signing.PrivateKey()
        let name = try DistinguishedName { CommonName("own \(days)") }
        let certificate = try Certificate(
            version: .v3,
            serialNumber: Certificate.SerialNumber(),
            publicKey: Certificate.PublicKey(key.publicKey),
            notValidBefore: Date(timeIntervalSinceNow: -100 * 86_400),
            notValidAfter: Date(timeIntervalSinceNow: days * 86_400),
            issuer: name,
            subject: name,
            signatureAlgorithm: .ecdsaWithSHA256,
            extensions: Certificate.Extensions {
                Critical(BasicConstraints.isCertificateAuthority(maxPathLength: nil))
                SubjectAlternativeNames(
                    names.map(GeneralName.dnsName) + [
                        .ipAddress(ASN1OctetString(contentBytes: [127, 0, 0, 1]))
                    ]
                )
            },
            issuerPrivateKey: Certificate.PrivateKey(key)
        )
        let text = try certificate.serializeAsPEM().pemString
        try text.write(toFile: directory + "/own.pem", atomically: true, encoding: .utf8)
        try key.pemRepresentation
            .write(toFile: directory + "/own.key", atomically: true, encoding: .utf8)
        return text
    }
}
