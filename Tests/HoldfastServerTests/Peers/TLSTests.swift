// Handshakes in memory: which certificates and ciphers are accepted, and what a connection keeps.

import Crypto
import Foundation
import NIOCore
import NIOEmbedded
import NIOSSL
import RaftCore
import Sealing
import SwiftASN1
import Testing
import X509

@testable import ClusterConfig
@testable import HoldfastServer
@testable import HoldfastTLS
@testable import Transport

/// A client at 127.0.0.1 and a server, which exchange bytes when `exchange` is called.
private struct Link {
    let client = EmbeddedChannel()
    let server: EmbeddedChannel

    init(
        _ outbound: NIOSSLContext,
        to listener: NIOSSLContext?,
        host: String,
        server: EmbeddedChannel = EmbeddedChannel()
    ) throws {
        self.server = server
        let address = try SocketAddress(ipAddress: "127.0.0.1", port: 1)
        let handler = NIOSSLServerHandler(context: try #require(listener))
        try server.pipeline.syncOperations.addHandlers(handler.withSmallBuffers)
        for channel in [server, client] { try channel.connect(to: address).wait() }
        try client.pipeline.syncOperations.addTLSClient(outbound, host: host)
    }

    /// Returns the size of the largest buffer that the client has used for sending.
    @discardableResult
    func exchange() throws -> Int {
        var largest = 0
        for _ in 0..<4 {
            while let bytes = try client.readOutbound(as: ByteBuffer.self) {
                largest = max(largest, bytes.storageCapacity)
                try server.writeInbound(bytes)
            }
            while let bytes = try server.readOutbound(as: ByteBuffer.self) {
                try client.writeInbound(bytes)
            }
        }
        return largest
    }

    func received() throws -> [UInt8] {
        var all: [UInt8] = []
        while let bytes = try server.readInbound(as: ByteBuffer.self) {
            all += bytes.readableBytesView
        }
        return all
    }

    /// Sends a byte before the handshake has ended. Returns `nil` if it arrives, or else the cause.
    func problem() throws -> String? {
        client.writeAndFlush(ByteBuffer(bytes: [1]), promise: nil)
        do {
            try exchange()
        } catch {
            // Delivers whatever the client has sent in spite of the error.
            _ = try? exchange()
            #expect(try received() == [])
            return "\(TLSProblem(error, in: client.pipeline.syncOperations) ?? error)"
        }
        #expect(try received() == [1])
        return nil
    }
}

@Suite("TLS")
struct TLSTests {
    private let cluster = ClusterID(high: 1, low: 2)
    private let keys = KeyRing(active: .now)

    private func contexts(_ keys: KeyRing, restoredAs restored: ClusterID? = nil) throws
        -> TLSContexts
    {
        let node = NodeConfiguration(
            name: "n1",
            id: NodeID(1),
            host: "n1.example.com",
            clusterPort: 1,
            standalonePort: 2,
            peerPort: 3
        )
        let names = ["lb.example.com", "*.pods.example.com"]
        return try TLSContexts(
            of: node,
            in: restored ?? cluster,
            authority: cluster,
            keys,
            names: names,
            at: Date()
        )
    }

    @Test("a name must be in the certificate, even if the address is")
    func names() throws {
        let own = try contexts(keys)
        for host in ["N1.example.com", "lb.example.com.", "a.pods.example.com", "127.0.0.1"] {
            #expect(try Link(own.outbound, to: own.clientListener, host: host).problem() == nil)
        }
        for host in ["other.test", "pods.example.com", "a.b.pods.example.com", "127.1"] {
            let problem = try Link(own.outbound, to: own.clientListener, host: host).problem()
            #expect(problem?.contains("other names") == true, "\(host)")
        }
        for id: UInt64 in [1, 2] {
            let name = NodeName.of(NodeID(id), in: cluster)
            let problem = try Link(own.outbound, to: own.peerListener, host: name).problem()
            #expect((problem == nil) == (id == 1))
        }
    }

    @Test("a certificate of another authority is reported as such")
    func otherAuthority() throws {
        let other = try contexts(KeyRing(active: .now))
        let link = try Link(other.outbound, to: contexts(keys).clientListener, host: "localhost")
        #expect(try link.problem()?.contains("not from a trusted authority") == true)
    }

    @Test("with the old authority, a restored node passes for clients, but not as an old node")
    func keptAuthority() throws {
        let old = try contexts(keys)
        let restored = try contexts(keys, restoredAs: ClusterID(high: 3, low: 4))
        let client = try Link(old.outbound, to: restored.clientListener, host: "n1.example.com")
        #expect(try client.problem() == nil)
        let name = NodeName.of(NodeID(1), in: cluster)
        let peer = try Link(old.outbound, to: restored.peerListener, host: name)
        #expect(try peer.problem()?.contains("other names") == true)
    }

    @Test("TLS 1.2 needs ECDHE and an AEAD cipher")
    func ciphers() throws {
        var modern = TLSConfiguration.makeClientConfiguration()
        modern.allowOnlyModernCiphers()
        let expected: Set<NIOTLSCipher> = [
            .TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, .TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
            .TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, .TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
            .TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
            .TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
        ]
        #expect(Set(modern.cipherSuiteValues) == expected)
        let listener = try contexts(keys).clientListener
        for cipher in ["ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES128-SHA"] {
            var old = TLSConfiguration.makeClientConfiguration()
            old.trustRoots = .certificates(try keys.authorities(of: cluster).map { try $0.root })
            old.maximumTLSVersion = .tlsv12
            old.cipherSuites = cipher
            let link = try Link(NIOSSLContext(configuration: old), to: listener, host: "localhost")
            let problem = try link.problem()
            #expect((problem == nil) == cipher.contains("GCM"))
        }
    }

    @Test("large writes arrive in order, and leave no large buffer")
    func buffers() throws {
        let own = try contexts(keys)
        let link = try Link(own.outbound, to: own.clientListener, host: "localhost")
        try link.exchange()
        let large = (0..<200_000).map { UInt8($0 % 251) }
        // The first write completes, and causes another, while the second is being split.
        let client = link.client
        client.write(ByteBuffer(bytes: [1])).assumeIsolated().whenSuccess {
            client.writeAndFlush(ByteBuffer(bytes: [2]), promise: nil)
        }
        client.write(ByteBuffer(bytes: large), promise: nil)
        for _ in 0..<100 { client.write(ByteBuffer(repeating: 3, count: 1_000), promise: nil) }
        client.flush()
        #expect(try link.exchange() <= 32 * 1024)
        let tail: [UInt8] = [2] + [UInt8](repeating: 3, count: 100_000)
        let expected: [UInt8] = [1] + large + tail
        let isIntact = try link.received() == expected
        #expect(isIntact)
    }

    /// Keeps the last buffer that the TLS handler has passed on.
    private final class Tap: ChannelDuplexHandler {
        typealias InboundIn = ByteBuffer
        typealias OutboundIn = ByteBuffer

        var (read, written) = (ByteBuffer(), ByteBuffer())

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            read = unwrapInboundIn(data)
            context.fireChannelRead(data)
        }

        func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
            written = unwrapOutboundIn(data)
            context.write(data, promise: promise)
        }
    }

    @Test("with many connections, the pages of both buffers return to the system, after a copy")
    func pages() throws {
        let many = (0..<2 * HoldfastTLS.Limits.fewConnections).map { _ in
            PageReleaser(isAboveTLS: true)
        }
        defer { withExtendedLifetime(many) {} }
        let own = try contexts(keys)
        let link = try Link(own.outbound, to: own.clientListener, host: "localhost")
        try link.exchange()
        let (above, below) = (Tap(), Tap())
        for (channel, tap) in [(link.server, above), (link.client, below)] {
            let tls = try channel.pipeline.syncOperations.handler(type: NIOSSLHandler.self)
            try channel.pipeline.syncOperations.addHandler(
                tap,
                position: tap === above ? .after(tls) : .before(tls)
            )
        }
        let sent = [UInt8](repeating: 7, count: 16_000)
        link.client.writeAndFlush(ByteBuffer(bytes: sent), promise: nil)
        try link.exchange()
        let isIntact = try link.received() == sent
        #expect(isIntact)
        // A page that was returned reads as zeros.
        for buffer in [above.read, below.written] {
            #expect(buffer.readableBytesView.count { $0 == 0 } >= 8_192)
        }
    }

    @Test("a channel that has read much keeps only a small buffer")
    func readBuffers() throws {
        let buffers = ReadBuffers(sizes: .init(minimum: 2048, initial: 2048, maximum: 65536))
        var pool = NIOPooledRecvBufferAllocator(capacity: 1, recvAllocator: buffers)
        let capacities = ([Int](repeating: .max, count: 8) + [Int](repeating: 1, count: 12)).map {
            count in
            let capacity = pool.buffer(allocator: ByteBufferAllocator()) { $0.capacity }.1
            pool.record(actualReadBytes: min(count, capacity))
            return capacity
        }
        #expect(capacities.max() == 65536 && capacities.last == 2048)
    }

    @Test("an evicted client gets its error, and its connection ends without a wait for it")
    func eviction() throws {
        let (own, bench) = (try contexts(keys), try TestNode())
        let link = try Link(
            own.outbound,
            to: own.clientListener,
            host: "localhost",
            server: bench.channel
        )
        try link.exchange()
        bench.connection.evict(limit: 1)
        #expect(!bench.channel.isActive)
        while let bytes = try bench.channel.readOutbound(as: ByteBuffer.self) {
            try link.client.writeInbound(bytes)
        }
        let reply = try #require(try link.client.readInbound(as: ByteBuffer.self))
        #expect(String(buffer: reply).hasPrefix("-OVERLOADED"))
    }

    private func certificate(of key: P256.Signing.PrivateKey, days: Double) throws -> String {
        let name = try DistinguishedName { CommonName("\(days) days") }
        return try Certificate(
            version: .v3,
            serialNumber: .init(),
            publicKey: .init(key.publicKey),
            notValidBefore: Date(timeIntervalSinceNow: -86_400),
            notValidAfter: Date(timeIntervalSinceNow: days * 86_400),
            issuer: name,
            subject: name,
            signatureAlgorithm: .ecdsaWithSHA256,
            extensions: Certificate.Extensions(),
            issuerPrivateKey: .init(key)
        ).serializeAsPEM().pemString + "\n"
    }

    @Test("files are read however they were saved, and a chain expires with its intermediate")
    func files() throws {
        let path = NSTemporaryDirectory() + "holdfast-pem-\(UUID().uuidString)"
        let files = Transport.Files(certificate: path, privateKey: path + ".key")
        defer { for file in [files.certificate, files.privateKey] { unlink(file) } }
        let key = P256.Signing.PrivateKey()
        let chain = [try certificate(of: key, days: 300), try certificate(of: .init(), days: 2)]
        let forms: [([String]) -> [UInt8]] = [
            { Array($0.map { "\u{feff}" + $0 }.joined().utf8) },
            { Array($0.joined().replacing("\n", with: "\r").utf8) },
            { Array(("  " + $0.joined().replacing("\n", with: " \r\n  ")).utf8) },
            { [0xff, 0xfe] + $0.joined().utf8.flatMap { byte -> [UInt8] in [byte, 0] } },
            { [0xe4] + Array("\n\($0.joined())\0".utf8) },
        ]
        for form in forms {
            try Data(form(chain)).write(to: URL(fileURLWithPath: files.certificate))
            try Data(form([key.pemRepresentation + "\n"]))
                .write(to: URL(fileURLWithPath: files.privateKey))
            let loaded = try OperatorCertificate(files, at: Date())
            #expect(loaded.chain.count == 2)
            #expect((loaded.expires.timeIntervalSinceNow / 86_400).rounded() == 2)
            _ = try TLSContexts.makeOutbound(trusting: files.certificate)
        }
    }
}
