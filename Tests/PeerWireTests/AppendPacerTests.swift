import PeerWire
import RaftCore
import Testing

@Suite("Large appends")
struct AppendPacerTests {
    private func append(_ number: UInt64, bytes: Int) -> Message {
        let entry = Entry(
            term: Term(1),
            index: LogIndex(1),
            content: .command(ArraySlice(repeating: 0, count: bytes))
        )
        let request = AppendRequest(previous: .origin, entries: [entry], commit: .zero)
        return Message(
            from: NodeID(1),
            to: NodeID(2),
            term: Term(number),
            body: .appendRequest(request)
        )
    }

    @Test("they leave one at a time, and delay only the messages of their own group")
    func order() {
        var pacer = AppendPacer()
        let sent: [(group: UInt16, bytes: Int)] = [
            (0, 9), (0, 2 << 20), (1, 9), (0, 9), (1, 2 << 20),
        ]
        let held = sent.enumerated().map {
            pacer.hold(append(UInt64($0), bytes: $1.bytes), of: GroupID($1.group))
        }
        #expect(held == [false, true, false, true, true])
        let turns = (0..<3).map { _ in pacer.release().map(\.message.term.rawValue) }
        #expect(turns == [[1, 3], [4], []])
    }
}
