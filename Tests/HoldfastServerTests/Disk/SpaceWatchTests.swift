import Replica
import Testing

@testable import ClusterConfig
@testable import HoldfastServer
@testable import NodeStorage

@Suite("What the free space of a disk means")
struct SpaceWatchTests {
    private static let marks = FreeSpaceThresholds(low: 800, reserve: 80, ballast: 200)

    private struct Seen: Hashable {
        var level: SpaceLevel
        var step: SpaceWatch.Step?

        init(_ level: SpaceLevel, _ step: SpaceWatch.Step? = nil) {
            self.level = level
            self.step = step
        }
    }

    private func update(
        _ watch: inout SpaceWatch,
        _ free: UInt64,
        _ hasBallast: Bool = true,
        _ marks: FreeSpaceThresholds = marks
    ) -> Seen {
        let step = watch.update(free: free, hasBallast: hasBallast, marks)
        return Seen(watch.level, step)
    }

    @Test("a disk that fills up is low, then without its ballast, then full")
    func fills() {
        var watch = SpaceWatch()
        #expect(update(&watch, 10_000) == Seen(.ample))
        #expect(update(&watch, 800) == Seen(.ample))
        #expect(update(&watch, 799) == Seen(.low))
        #expect(update(&watch, 80) == Seen(.low))
        #expect(update(&watch, 79) == Seen(.low, .releaseBallast))
        #expect(update(&watch, 279, false) == Seen(.low))
        #expect(update(&watch, 79, false) == Seen(.exhausted))
        #expect(update(&watch, 0, false) == Seen(.exhausted))
    }

    @Test("a better level needs an eighth more space, and the ballast first")
    func recovers() {
        var watch = SpaceWatch()
        _ = update(&watch, 0, false)
        #expect(update(&watch, 89, false) == Seen(.exhausted))
        #expect(update(&watch, 90, false) == Seen(.low))
        #expect(update(&watch, 899, false) == Seen(.low))
        // With the ballast, less than 900 would be left.
        #expect(update(&watch, 1_099, false) == Seen(.low))
        #expect(update(&watch, 1_100, false) == Seen(.low, .makeBallast))
        #expect(update(&watch, 899) == Seen(.low))
        #expect(update(&watch, 900) == Seen(.ample))
    }

    @Test("unused space in the log's file counts for the log, and for nothing else")
    func reusable() {
        var watch = SpaceWatch()
        func update(_ free: UInt64, reusable: UInt64, snapshot: UInt64 = 0) -> Seen {
            let step = watch.update(
                free: free,
                hasBallast: true,
                reusable: reusable,
                snapshot: snapshot,
                Self.marks
            )
            return Seen(watch.level, step)
        }
        #expect(update(200, reusable: 600) == Seen(.ample))
        #expect(update(200, reusable: 599) == Seen(.low))
        #expect(update(200, reusable: 699) == Seen(.low))
        #expect(update(200, reusable: 700) == Seen(.ample))
        #expect(update(200, reusable: 10_000, snapshot: 201) == Seen(.low))
        #expect(update(400, reusable: 10_000, snapshot: 200) == Seen(.ample))
        #expect(update(79, reusable: 10_000) == Seen(.low, .releaseBallast))
    }

    @Test("a node at the limit does not alternate")
    func edge() {
        var watch = SpaceWatch()
        var changes = 0
        var before = watch.level
        for round in 0..<1_000 as Range<UInt64> {
            _ = update(&watch, 795 + round % 10)
            if watch.level != before { changes += 1 }
            before = watch.level
        }
        #expect(changes == 1)
    }

    @Test("a new node creates its ballast if there is space, and serves before that")
    func start() {
        var watch = SpaceWatch()
        #expect(update(&watch, 1_000, false) == Seen(.ample))
        #expect(update(&watch, 1_100, false) == Seen(.ample, .makeBallast))
    }

    @Test("without a ballast a full disk is exhausted at once")
    func noBallast() {
        var watch = SpaceWatch()
        let marks = FreeSpaceThresholds(low: 800, reserve: 80, ballast: 0)
        #expect(update(&watch, 79, true, marks) == Seen(.exhausted))
        #expect(update(&watch, 900, true, marks) == Seen(.ample))
    }

    @Test("extreme limits do not overflow")
    func extremes() {
        var watch = SpaceWatch()
        let marks = FreeSpaceThresholds(low: .max, reserve: .max - 1, ballast: .max)
        #expect(update(&watch, .max, false, marks) == Seen(.ample, .makeBallast))
        #expect(update(&watch, 5, true, marks) == Seen(.low, .releaseBallast))
        #expect(update(&watch, .max - 1, true, marks) == Seen(.low))
    }
}
