import HoldfastWire
import NIOCore
import Testing

@Suite("Replies in slices")
struct SlicedReplyTests {
    @Test("the estimate for a transaction does not take its errors for more large replies")
    func estimate() {
        let members = RESPValue.set(Array(repeating: .text("member"), count: 500))
        let reply = RESPValue.array([members, members] + repeatElement(.error("ERR"), count: 50))
        let footprint = ReplyFootprint(of: reply, visitsMax: 100)
        #expect(footprint.bytes == 6_000)
        #expect(footprint.elements == 1_052)
    }

    @Test(
        "the slices together are the reply, wherever they end",
        arguments: [RESPVersion.two, .three],
        [1, 2, 7, 40, 41, 1_000]
    )
    func slices(version: RESPVersion, size: Int) {
        let long = RESPValue.bulk(ArraySlice(0..<80).dropFirst(3))
        let replies: [RESPValue] = [
            .push([long, .array([]), .null]), .bulk([]), .error("ERR no"),
            .map([.init("name", .set([long, .integer(-1)])), RESPPair(key: long, value: .map([]))]),
        ]
        var whole = ReplyWriter(buffer: ByteBuffer(), version: version)
        for reply in replies { whole.value(reply) }
        var (sliced, joined) = (SlicedReply(replies, version: version), ByteBuffer())
        while !sliced.isDone {
            var slice = ByteBuffer()
            sliced.write(into: &slice, bytesMax: size)
            #expect(slice.readableBytes <= size + 12)
            joined.writeBuffer(&slice)
        }
        #expect(joined == whole.buffer)
    }
}
