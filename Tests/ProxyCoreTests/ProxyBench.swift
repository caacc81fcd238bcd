// A `Proxy` whose sockets the test reads and writes. Its three nodes answer only their pulses.

import Bytes
import Commands
import HoldfastWire
import NIOCore
import StateMachine

@testable import ProxyCore
@testable import Simulation

final class TestSocket: ProxySocket {
    let node: UInt64
    var delegate: (any SocketDelegate)?
    var isOpen = false
    var isWritable = true
    var isReading = true
    private(set) var wasReset = false
    private(set) var isOutputClosed = false
    private var output = ByteBuffer()

    init(to node: UInt64 = 0) { self.node = node }

    func write(_ bytes: ByteBuffer) { output.writeImmutableBuffer(bytes) }
    func flush() {}
    func closeOutput() { isOutputClosed = true }
    func close() { delegate = nil }
    func reset() { (delegate, wasReset) = (nil, true) }

    func receive(_ text: String) {
        var bytes = ByteBuffer(string: text)
        delegate?.received(&bytes)
    }

    func breaks() { delegate.take()?.closed(because: "is broken") }

    var isAsked: Bool { ["HOLDFAST PULSE\r\n", "RESET\r\n"].contains(String(buffer: output)) }

    /// Removes what was written.
    func text() -> String { output.readString(length: output.readableBytes) ?? "" }

    /// Does the same for a link. An envelope is shown as its number, with `!` for a repeat.
    func requests() -> [String] {
        var (parser, lines) = (RequestParser(), [String]())
        parser.feed(&output)
        while case .request(var frame)? = parser.next() {
            let number = (try? Envelope(openingOnce: &frame)).map {
                ["#\($0.id.number)\($0.isRepeat ? "!" : "")"]
            }
            lines.append(
                ((number ?? []) + (0..<frame.count).map(frame.string)).joined(separator: " ")
            )
        }
        return lines
    }
}

final class ProxyBench: ProxyHost {
    var milliseconds: UInt64 = 0
    let isTickNear = false
    /// A node without one is silent. The first leads database 0.
    var pulses: [UInt64: Pulse] = [:]
    private(set) var links: [TestSocket] = []
    private var pulseSockets: [TestSocket] = []
    private let linkLimit: Int

    lazy var proxy = Proxy(
        members: (1...3).map { .init(id: $0, host: "node", port: 1) },
        cluster: "test",
        clientsMax: 100,
        links: linkLimit,
        secrets: SeededSecrets(seed: 1),
        host: self
    )

    init(level: ClusterLevel = .latest, links: Int = 100) {
        linkLimit = links
        for id: UInt64 in 1...3 {
            var pulse = Pulse(cluster: "test", node: id)
            (pulse.level, pulse.isReady, pulse.isTogether) = (level, true, true)
            (pulse.leader, pulse.term) = (1, 1)
            pulses[id] = pulse
        }
        tick()
    }

    func report(_ message: String) {}

    func connect(to node: Pulse.Member, for delegate: any SocketDelegate) -> any ProxySocket {
        let socket = TestSocket(to: node.id)
        socket.delegate = delegate
        if delegate is PulseLink { pulseSockets.append(socket) } else { links.append(socket) }
        return socket
    }

    /// The newest link, after all have opened.
    var link: TestSocket {
        open()
        return links.last ?? TestSocket()
    }

    func client(sending text: String = "") -> TestSocket {
        let socket = TestSocket()
        socket.delegate = proxy.accept(socket)
        socket.receive(text)
        open()
        return socket
    }

    func tick(_ count: Int = 1) {
        for _ in 0..<count {
            milliseconds += 50
            proxy.tick()
            open()
            for socket in pulseSockets where socket.isAsked {
                guard let pulse = pulses[socket.node] else { continue }
                var writer = ReplyWriter(buffer: ByteBuffer(), version: .two)
                writer.value(pulse.reply)
                _ = socket.text()
                socket.receive(String(buffer: writer.buffer))
            }
        }
    }

    private func open() {
        for socket in pulseSockets + links where !socket.isOpen {
            socket.isOpen = true
            socket.delegate?.opened()
        }
    }
}
