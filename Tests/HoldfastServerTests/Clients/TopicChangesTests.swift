import Testing

@testable import HoldfastServer

@Suite("Large changes of subscriptions")
final class TopicChangesTests {
    private let changes = TopicChanges()
    private var started: [String] = []
    private var finish: (() -> Void)?

    private func job(_ name: String) -> TopicChanges.Job {
        { [self] done in
            started.append(name)
            finish = done
        }
    }

    @Test("run one at a time, after the ends, and not for a closed connection")
    func order() {
        for connection: UInt64 in 1...4 { changes.change(for: connection, job("\(connection)")) }
        changes.end(job("end"))
        changes.dropChange(of: 3)
        #expect(started == ["1"])
        while let done = finish.take() { done() }
        changes.change(for: 1, job("again"))
        #expect(started == ["1", "end", "2", "4", "again"])
    }

    @Test("are behind while many ends wait, or while ends delay a change")
    func backlog() {
        for _ in 0...Limits.waitingTopicEndsMax { changes.end(job("end")) }
        #expect(changes.isBehind)
        let done = finish
        done?()
        #expect(!changes.isBehind)
        changes.change(for: 1, job("1"))
        #expect(changes.isBehind)
    }
}
