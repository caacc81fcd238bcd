import Testing

@testable import HoldfastServer
@testable import NodeStorage

@Suite("A disk thread that takes long")
struct DiskWatchTests {
    private func position(_ store: UInt64, isBusy: Bool = true) -> DiskWatch.Position {
        DiskWatch.Position(store: store, isBusy: isBusy)
    }

    @Test("a store that does not end stalls the disk, once, and then ends the node")
    func stuck() {
        var watch = DiskWatch(stallTicks: 3, stopTicks: 5)
        var changes: [DiskWatch.Change?] = []
        for _ in 0..<6 { changes.append(watch.update(position(7))) }
        // The first update finds the store running; it may have started just before.
        #expect(changes == [nil, nil, nil, .stalled, nil, .dead])
    }

    @Test("a stall ends with the store, whatever comes next")
    func ends() {
        for next in [position(8), position(8, isBusy: false)] {
            var watch = DiskWatch(stallTicks: 2, stopTicks: 9)
            for _ in 0..<3 { _ = watch.update(position(7)) }
            #expect(watch.isStalled)
            #expect(watch.update(next) == .recovered)
            #expect(!watch.isStalled)
            #expect(watch.update(next) == nil)
        }
    }

    @Test("a disk that is busy all the time, or idle, is fine")
    func fine() {
        var watch = DiskWatch(stallTicks: 2, stopTicks: 3)
        for store in 0..<100 as Range<UInt64> {
            #expect(watch.update(position(store)) == nil)
            #expect(watch.update(position(100, isBusy: false)) == nil)
        }
        for _ in 0..<100 { #expect(watch.update(position(100, isBusy: false)) == nil) }
        #expect(!watch.isStalled)
    }
}
