// Tests the memory of the buffer under the parsers.

import NIOCore
import Testing

@testable import HoldfastWire

@Suite("The buffer of received bytes")
struct ReceiveBufferTests {
    @Test("it keeps nothing after its last message")
    func idle() {
        var buffer = ReceiveBuffer()
        var read = ByteBuffer(repeating: 1, count: 1 << 20)
        buffer.append(&read)
        _ = buffer.slice(1 << 20)
        #expect(buffer.storageBytes == 0)
    }

    @Test("it does not keep consumed bytes, although it never runs empty")
    func steadyStream() {
        var buffer = ReceiveBuffer()
        for round in 0..<1_000 {
            var read = ByteBuffer(repeating: UInt8(round % 256), count: 4_000)
            buffer.append(&read)
            guard round > 0 else { continue }
            let message = buffer.slice(4_000)
            #expect(message == ByteBuffer(repeating: UInt8((round - 1) % 256), count: 4_000))
            #expect(buffer.storageBytes <= 32 * 1024)
        }
        #expect(buffer.movedBytes <= 4_000_000)
    }
}
