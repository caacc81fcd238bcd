// Reloading certificates, and the errors of connections that cannot use TLS.

import Foundation
import NIOCore
import NIOEmbedded
import Sealing
import TestKit
import Testing

@testable import ClusterConfig
@testable import Transport

@Suite("The encryption of connections")
struct EncryptionTests {
    private let path = NSTemporaryDirectory() + "holdfast-encryption-\(UUID().uuidString)"

    @Test("a node renews its certificate with the previous keys if the keys are unreadable")
    func unreadableKeys() throws {
        defer { unlink(path) }
        try KeyFile.write(KeyRing(active: .now), to: path)
        let yaml = """
            cluster-id: 11111111222233334444555555555555
            groups: 1
            at-rest: {encryption: off}
            transport: {peers: tls, keys-file: '\(path)'}
            nodes:
              - {name: n1, id: 1, host: localhost, data: /d,
                 cluster-port: 1, standalone-port: 2, peer-port: 3}
            """
        let configuration = try ClusterConfiguration(yaml: yaml, file: "c.yaml")
        let encryption = try Encryption(
            of: configuration.nodes[0],
            in: configuration,
            atRest: nil,
            RecordedLog().logger
        )
        let before = try #require(try encryption.contexts().clientCertificateExpiresAt)
        unlink(path)
        let error = #expect(throws: Encryption.Failure.self) { try encryption.reload { nil } }
        #expect(error?.description.contains(path) == true)
        let after = try #require(try encryption.contexts().clientCertificateExpiresAt)
        #expect(after > before)
        #expect(encryption.login.hasKeys)
    }

    @Test("a handshake that takes too long is reported as a timeout")
    func handshakeTimeout() {
        let loop = EmbeddedEventLoop()
        let completion = loop.makePromise(of: Void.self)
        let watcher = HandshakeWatcher(Encryption.none, completing: completion, limit: .seconds(1))
        let channel = EmbeddedChannel(handler: watcher, loop: loop)
        loop.advanceTime(by: .seconds(1))
        _ = try? channel.finish(acceptAlreadyClosed: true)
        let error = #expect(throws: Encryption.Failure.self) { try completion.futureResult.wait() }
        #expect(
            error?.description == "the handshake timed out after 1000 ms: the other side may be "
                + "frozen or overloaded"
        )
    }

    @Test("a missing file of authorities is reported as unreadable")
    func missingAuthorities() {
        let error = #expect(throws: Encryption.Failure.self) {
            _ = try Encryption(trusting: path).contexts()
        }
        #expect(error?.description.hasPrefix("cannot read \(path): No such file") == true)
    }

    @Test("a missing certificate or private key is reported as unreadable")
    func missingOperatorFiles() throws {
        let files = Transport.Files(certificate: path, privateKey: path + ".key")
        defer { unlink(path) }
        for missing in [files.certificate, files.privateKey] {
            let error = #expect(throws: Encryption.Failure.self) {
                _ = try OperatorCertificate(files, at: Date())
            }
            #expect(error?.description.hasPrefix("cannot read \(missing): No such file") == true)
            try Data().write(to: URL(fileURLWithPath: path))
        }
    }
}
