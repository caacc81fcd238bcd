// Tests how the client reads and hides a password.

import FoundationEssentials
import NIOCore
import NIOPosix
import Testing

@testable import HoldfastClient

@Suite("Credentials")
struct CredentialsTests {
    @Test("a dump of the configuration shows the user and not the password")
    func reflection() {
        var settings = HoldfastClient.Configuration(seeds: [NodeAddress(host: "n", port: 1)])
        settings.credentials = HoldfastClient.Credentials(user: "shop", password: "hunter2")
        var text = ""
        dump(settings, to: &text)
        #expect(text.contains("shop"))
        #expect(!text.contains("hunter2"))
    }

    /// Returns the password that the client sends if its password file has these bytes.
    private func password(inFile bytes: [UInt8]) async throws -> String? {
        let file = FileManager.default.temporaryDirectory
            .appendingPathComponent("password-\(UUID().uuidString)")
        try Data(bytes).write(to: file)
        defer { try? FileManager.default.removeItem(at: file) }
        let credentials = HoldfastClient.Credentials(user: "shop", passwordFile: file.path)
        let loop = MultiThreadedEventLoopGroup.singleton.any()
        return try await credentials.helloCommand(on: loop).get().last
    }

    @Test(
        "a password file is UTF-8, or UTF-16 with a byte order mark",
        arguments: [
            [0x70, 0x77], [0xef, 0xbb, 0xbf, 0x70, 0x77, 0x20, 0x0d, 0x0a],
            [0xff, 0xfe, 0x70, 0, 0x77, 0, 0x0a, 0], [0xfe, 0xff, 0, 0x70, 0, 0x77],
        ] as [[UInt8]]
    )
    func encodings(bytes: [UInt8]) async throws {
        let found = try await password(inFile: bytes)
        #expect(found == "pw")
    }

    @Test("only CR and LF end the password")
    func separators() async throws {
        let text = "a\u{85}b\u{2028}c\u{c}d"
        #expect(try await password(inFile: Array((text + "\nrest").utf8)) == text)
    }

    @Test("the error for another encoding names the file and the cause")
    func otherEncoding() async {
        do {
            _ = try await password(inFile: [0x70, 0xe4])
            Issue.record("no error was thrown")
        } catch {
            let message = "\(error)"
            #expect(message.contains("the password file"))
            #expect(message.contains("is not UTF-8"))
        }
    }

    @Test("a password file has at most 4,096 bytes, and its error does not blame the connection")
    func sizeLimit() async throws {
        let longest = [UInt8](repeating: 0x70, count: 4_096)
        let found = try await password(inFile: longest)
        #expect(found?.utf8.count == 4_096)
        do {
            _ = try await password(inFile: longest + [0x70])
            Issue.record("no error was thrown")
        } catch {
            let reason = Connection.closeReason(for: error)
            #expect(reason.hasPrefix("the password file"))
            #expect(reason.contains("over 4096 bytes"))
        }
    }
}
