// Tests sending the audit trail to syslog: no message is lost or forged, whatever the server does.

import Bytes
import Foundation
import HoldfastAdmin
import HoldfastLookup
import NIOCore
import NodeBasics
import TestKit
import Testing
import Transport

@Suite("Syslog", .serialized)
struct SyslogTests {
    private func withDirectory(_ body: (String) throws -> Void) throws {
        // Short, because a socket's path has at most 107 bytes.
        let directory = "/tmp/holdfast-syslog-\(UInt32.random(in: 0...UInt32.max))"
        try FileManager.default.createDirectory(
            atPath: directory,
            withIntermediateDirectories: false
        )
        defer { try? FileManager.default.removeItem(atPath: directory) }
        try body(directory)
    }

    private func event(_ number: Int, _ subject: String = "ann") -> JSON {
        [
            "time": .text("2026-12-21T10:00:00.000Z"), "event": .text("session_created"),
            "subject": .text(subject), "number": .number(number),
        ]
    }

    @Test("addresses are parsed in all usual forms")
    func addresses() {
        let good: [(String, SyslogAddress)] = [
            ("/dev/log", .unix("/dev/log")), ("unix:/run/log", .unix("/run/log")),
            ("udp:logs", .udp(host: "logs", port: 514)),
            ("udp://10.0.0.9:5514", .udp(host: "10.0.0.9", port: 5514)),
            ("tcp:[::1]:601", .tcp(host: "::1", port: 601)),
            ("tcp:2001:db8::1", .tcp(host: "2001:db8::1", port: 601)),
        ]
        for (text, address) in good { #expect(SyslogAddress(text) == address, "\(text)") }
        let bad = [
            "", "logs", "udp:", "udp:logs:0", "udp:logs:65536", "udp:logs:", "tls:logs", "unix:log",
            "tcp:[::1]x", "tcp:a b", "/" + String(repeating: "a", count: 107),
        ]
        for text in bad { #expect(SyslogAddress(text) == nil, "\(text)") }
        var random = SeededRandom(5)
        for _ in 0..<5_000 {
            let parts = ["udp:", "tcp:", "unix:", "/", "[", "]", ":", "1", "a", "\0", " ", "é"]
            _ = SyslogAddress((0..<random.below(8)).map { _ in parts[random.below(12)] }.joined())
        }
    }

    @Test("a message is one line, and user text cannot forge another one")
    func format() {
        let format = SyslogMessage(from: "my host\n<34>1")
        let event = event(1, "x\n<34>1 - - - - - - forged\u{0}\u{85}\u{2028}")
        let text = String(
            decoding: format.encoded(event, line: Array(event.encoded.utf8)),
            as: UTF8.self
        )
        let head =
            "<86>1 2026-12-21T10:00:00.000Z myhost<34>1 holdfast - session_created - {\"time\""
        #expect(text.hasPrefix(head), "\(text)")
        #expect(!text.unicodeScalars.contains { $0.value < 0x20 || $0.value == 0x85 })
        for (name, priority) in ["session_used_from_two_places": "<84>", "session_moved": "<86>"] {
            #expect(format.encoded(["event": .text(name)], line: []).starts(with: priority.utf8))
        }
        let refused: JSON = ["event": .text("authn_login_fail")]
        #expect(
            String(decoding: format.encoded(refused, line: []), as: UTF8.self)
                == "<84>1 - myhost<34>1 holdfast - authn_login_fail - "
        )
    }

    @Test("a message fits what rsyslog reads, as JSON with its id and in the chain")
    func long() throws {
        var random = SeededRandom(55)
        func text(bytesMax: Int) -> JSON {
            let letter = ["\u{1}", "\u{1}", "\u{85}", "\"", "\u{301}", "a"][random.below(6)]
            return .text(String(repeating: letter, count: bytesMax / letter.utf8.count))
        }
        let events: [JSON] = (0..<40).map { number in
            [
                "event": .text("session_revoked"), "subject": text(bytesMax: 1_024),
                "reason": text(bytesMax: 256), "by": text(bytesMax: 256),
                "ip": text(bytesMax: 256), "id": .text("0-\(number)"),
            ]
        }
        try withDirectory { directory in
            let format = SyslogMessage(from: String(repeating: "h", count: 255))
            let trail = try SyslogTrail(directory + "/state", format, from: "0")
            try trail.add(events, cursor: "40")
            let lines = trail.unsent.map { Data($0.drop { $0 != UInt8(ascii: "{") }) }
            #expect(trail.unsent.allSatisfy { $0.count <= 8_096 })
            var shortened = 0
            for (number, line) in lines.dropFirst().enumerated() {
                let members = try JSONSerialization.jsonObject(with: line) as? [String: Any]
                #expect(members?["id"] as? String == "0-\(number)")
                let isWhole = line.reversed().starts(
                    with: events[number].encoded.utf8.dropFirst().reversed()
                )
                #expect(isWhole == (members?["shortened"] == nil))
                if !isWhole { shortened += 1 }
            }
            #expect((1..<40).contains(shortened))
            let received = URL(fileURLWithPath: directory + "/received")
            try lines.reduce(Data()) { $0 + $1 + [UInt8(ascii: "\n")] }.write(to: received)
            var check = AuditCheck()
            #expect(try check.firstBreak(in: received.path) == nil)
        }
    }

    @Test("each event is sent once and in order, even if processes are killed at any time")
    func resumed() throws {
        var random = SeededRandom(6)
        try withDirectory { directory in
            let path = directory + "/state"
            var sent: [String] = []
            var written = 0
            while written < 200 {
                let trail = try SyslogTrail(path, SyslogMessage(from: "h"), from: "0")
                // Events that were not added before the crash are read again.
                written = try #require(Int(trail.cursor))
                for _ in 0..<random.below(5) {
                    while !trail.unsent.isEmpty, !random.chance(10) {
                        let count = 1 + random.below(trail.unsent.count)
                        sent += trail.unsent.prefix(count).map {
                            String(decoding: $0, as: UTF8.self)
                        }
                        try trail.markSent(count)
                    }
                    let count = 1 + random.below(9)
                    try trail.add(
                        (written..<written + count).map { event($0) },
                        cursor: "\(written + count)"
                    )
                    written += count
                }
            }
            let trail = try SyslogTrail(path, SyslogMessage(from: "h"), from: "0")
            sent += trail.unsent.map { String(decoding: $0, as: UTF8.self) }
            let numbers = sent.compactMap {
                $0.firstMatch(of: /"number":(\d+)/).flatMap { Int($0.1) }
            }
            #expect(numbers == Array(0..<written))
            // The received messages form a trail like the file.
            let received = directory + "/received"
            let lines = sent.map { $0[($0.firstIndex(of: "{") ?? $0.startIndex)...] + "\n" }
            try lines.joined().write(toFile: received, atomically: true, encoding: .utf8)
            var check = AuditCheck(lookingFor: trail.head)
            #expect(try check.firstBreak(in: received) == nil)
            #expect(check.isFound && check.lineCount == written + 1)
        }
    }

    // MARK: Sockets

    private func messages(_ range: Range<Int>) -> [[UInt8]] { range.map { Array("m\($0)".utf8) } }

    @Test("messages wait while the local server is down or does not accept them")
    func datagrams() throws {
        try withDirectory { directory in
            let path = directory + "/log"
            let socket = SyslogSocket(.unix(path), timeoutMilliseconds: 200)
            let failure = #expect(throws: SyslogSocket.Failure.self) {
                try socket.send(messages(0..<1)[...])
            }
            #expect(failure?.description == "\(path): No such file or directory")
            var received: [[UInt8]] = []
            do {
                let server = try #require(LogReceiver(path: path))
                var sent = 0
                // Its queue holds about ten messages.
                #expect(throws: SyslogSocket.Failure.self) {
                    while sent < 10_000 { sent += try socket.send(messages(sent..<10_000)[...]) }
                }
                for _ in 0..<sent { received.append(server.next()) }
                sent += try socket.send(messages(sent..<sent + 1)[...])
                received.append(server.next())
                #expect(received == messages(0..<sent))
            }
            #expect(throws: SyslogSocket.Failure.self) { try socket.send(messages(0..<1)[...]) }
            unlink(path)
            let server = try #require(LogReceiver(path: path))
            #expect(try socket.send(messages(7..<9)[...]) == 1)
            #expect(server.next() == messages(7..<8)[0])
        }
    }

    @Test("messages are sent by UDP, and by TCP with their lengths, even after a disconnect")
    func network() throws {
        let server = try #require(LogReceiver(tcp: false))
        let udp = SyslogSocket(.udp(host: "127.0.0.1", port: server.port))
        #expect(try udp.send(messages(0..<2)[...]) == 1)
        #expect(server.next() == messages(0..<1)[0])

        let stream = try #require(LogReceiver(tcp: true))
        let tcp = SyslogSocket(.tcp(host: "127.0.0.1", port: stream.port))
        for _ in 0..<2 {
            #expect(try tcp.send(messages(8..<11)[...]) == 3)
            #expect(String(decoding: stream.next(isStream: true), as: UTF8.self) == "2 m82 m93 m10")
            stream.hangUp()
        }
    }

    @Test("UDP uses the host's next address if no server listens at the first")
    func nextAddress() throws {
        let server = try #require(LogReceiver(tcp: false))
        // This receiver is released at once, which closes its port.
        let closedPort = try #require(LogReceiver(tcp: false)?.port)
        let addresses = try [closedPort, server.port].map {
            try SocketAddress(ipAddress: "127.0.0.1", port: Int($0))
        }
        var lookup = HostLookup.system
        lookup.addresses = { _, _ throws(HostLookup.Failure) in addresses }
        let udp = SyslogSocket(.udp(host: "logs", port: server.port), lookup: lookup)
        // The kernel reports the closed port at the first or the second message.
        for _ in 0..<3 { _ = try? udp.send(messages(0..<1)[...]) }
        #expect(server.next() == messages(0..<1)[0])
    }

    @Test("a file that is not a valid state is refused and not changed")
    func foreignFiles() throws {
        var random = SeededRandom(7)
        try withDirectory { directory in
            let path = directory + "/state"
            do {
                let trail = try SyslogTrail(path, SyslogMessage(from: "h"), from: "0")
                try trail.add([event(1)], cursor: "1")
                #expect(throws: FatalReason.self) {
                    try SyslogTrail(path, SyslogMessage(from: "h"), from: "0")
                }
            }
            let state = try Data(contentsOf: URL(fileURLWithPath: path))
            for step in 0..<300 {
                var bytes = state.prefix(random.below(state.count))
                if step % 2 == 0 {
                    bytes = state
                    bytes[random.below(90)] = UInt8(random.below(256))
                }
                try bytes.write(to: URL(fileURLWithPath: path))
                let trail = try? SyslogTrail(path, SyslogMessage(from: "h"), from: "0")
                guard trail == nil else { continue }
                #expect(try Data(contentsOf: URL(fileURLWithPath: path)) == bytes)
            }
            #expect(throws: FatalReason.self) {
                try "my notes\n".write(toFile: path, atomically: true, encoding: .utf8)
                _ = try SyslogTrail(path, SyslogMessage(from: "h"), from: "0")
            }
        }
    }
}
