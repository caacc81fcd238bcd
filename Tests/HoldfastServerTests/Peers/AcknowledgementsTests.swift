// Checks, with the kernel's figures of real sockets, that a vanished peer is distinguished from a
// paused one.

import CNIOLinux
import Glibc
import Testing

@testable import HoldfastServer

@Suite("Acknowledgements of a peer")
struct AcknowledgementsTests {
    @Test(
        "are missing only if data was sent after the last one, or probes got no answer"
    )
    func decision() {
        func areOverdue(_ last: Int, data: Int, probes: Int = 0) -> Bool {
            Acknowledgements(unansweredProbes: probes, sinceLastAck: last, sinceLastSend: data)
                .areOverdue(for: 1_000)
        }
        #expect(areOverdue(1_000, data: 400))
        #expect(!areOverdue(999, data: 400))
        // The acknowledgement may be on its way.
        #expect(!areOverdue(5_000, data: 50))
        // Nothing was sent since.
        #expect(!areOverdue(60_000, data: 60_000))
        #expect(!areOverdue(60_000, data: 70_000, probes: 1))
        #expect(areOverdue(60_000, data: 70_000, probes: 2))
    }

    @Test(
        "come from a process that does not read, but not from a host that is gone",
        .enabled("this kernel lets only root filter a socket") {
            getuid() == 0 || (try? Connection().dropWhatArrives()) != nil
        }
    )
    func kernel() throws {
        let paused = try Connection()
        let gone = try Connection()
        try gone.dropWhatArrives()
        for connection in [paused, gone] { connection.fill() }
        let timeout = 300
        let deadline = ContinuousClock.now + .seconds(60)
        var isSeenGone = false
        var isSeenPaused = false
        while !isSeenGone || !isSeenPaused, ContinuousClock.now < deadline {
            let state = try paused.acknowledgements()
            #expect(!state.areOverdue(for: timeout), "\(state)")
            // A time limit that only knew this figure would end the connection.
            isSeenPaused = isSeenPaused || state.sinceLastAck >= timeout
            isSeenGone = try isSeenGone || gone.acknowledgements().areOverdue(for: timeout)
            // The kernel gives no signal when it repeats lost data.
            usleep(10_000)
        }
        #expect(isSeenGone && isSeenPaused)
    }
}

/// Two ends of a connection on loopback, of which one never reads.
private final class Connection {
    private struct Failure: Error { var call: String, code: CInt }

    private let writing: CInt
    private let silent: CInt

    init() throws {
        let listener = socket(AF_INET, CInt(SOCK_STREAM.rawValue), 0)
        defer { close(listener) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        var length = socklen_t(MemoryLayout<sockaddr_in>.size)
        writing = socket(AF_INET, CInt(SOCK_STREAM.rawValue), 0)
        let isConnected = withUnsafeMutablePointer(to: &address) { [writing] pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { pointer in
                bind(listener, pointer, length) == 0 && listen(listener, 1) == 0
                    && getsockname(listener, pointer, &length) == 0
                    && connect(writing, pointer, length) == 0
            }
        }
        silent = isConnected ? accept(listener, nil, nil) : -1
        guard silent >= 0 else { throw Failure(call: "connect", code: errno) }
    }

    deinit {
        close(writing)
        close(silent)
    }

    /// Writes until the kernel accepts no more.
    func fill() {
        let bytes = [UInt8](repeating: 1, count: 64 * 1024)
        while send(writing, bytes, bytes.count, CInt(MSG_DONTWAIT)) > 0 {}
    }

    /// From now on the silent end receives no packet, as if its host had lost power.
    func dropWhatArrives() throws {
        // A filter program with one instruction: "return 0", which accepts no byte of a packet.
        var instruction: UInt64 = 0x06
        let code = withUnsafeMutablePointer(to: &instruction) { [silent] pointer in
            var program = (count: UInt16(1), instructions: pointer)
            let size = socklen_t(MemoryLayout.size(ofValue: program))
            return setsockopt(silent, SOL_SOCKET, SO_ATTACH_FILTER, &program, size)
        }
        guard code == 0 else { throw Failure(call: "setsockopt", code: errno) }
    }

    func acknowledgements() throws -> Acknowledgements {
        var info = tcp_info()
        var size = socklen_t(MemoryLayout<tcp_info>.size)
        guard getsockopt(writing, CInt(IPPROTO_TCP), TCP_INFO, &info, &size) == 0 else {
            throw Failure(call: "getsockopt", code: errno)
        }
        return Acknowledgements(info)
    }
}
