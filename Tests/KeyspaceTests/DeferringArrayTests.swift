// Tests that writes to shared pages are invisible to the copies, and are made within a budget.

import Keyspace
import TestKit
import Testing

@Suite("An array that defers writes")
struct DeferringArrayTests {
    private var array = DeferringArray<[Int]>()
    private var model = (0..<5_000).map { [$0] }

    init() { for element in model { array.append(element) } }

    private func elements(_ array: DeferringArray<[Int]>) -> [[Int]] {
        (0..<array.count).map { array[$0] }
    }

    @Test("only a write to a shared page is deferred, and a budget allows one page at a time")
    mutating func budget() {
        array[0] = [1]
        #expect(array.isSettled)
        let copy = array
        for index in stride(from: 0, to: 5_000, by: 1_000) { array[index] = [] }
        var rounds = 0
        while array.settle(steps: 100_000) > 0 { rounds += 1 }
        #expect(rounds == 5)
        #expect(copy[1_000] == [1_000])
        array[1_001] = []
        #expect(array.isSettled)
    }

    @Test(
        "the array and its copies behave like plain arrays",
        arguments: 1...5 as ClosedRange<UInt64>
    )
    mutating func likeArray(seed: UInt64) {
        var random = SeededRandom(seed)
        var copy: (array: DeferringArray<[Int]>, model: [[Int]])?
        for step in 0..<20_000 {
            let index = Int.random(in: 0..<model.count, using: &random)
            switch Int.random(in: 0..<1_000, using: &random) {
            case 0..<3:
                if let copy { #expect(elements(copy.array) == copy.model) }
                copy = Bool.random(using: &random) ? (array, model) : nil
            case 3..<13: _ = array.settle(steps: index * 50)
            case 13..<60:
                array.append([step])
                model.append([step])
            default:
                array[index].append(step)
                model[index].append(step)
            }
        }
        #expect(elements(array) == model)
        _ = array.settle(steps: .max)
        #expect(array.isSettled)
        #expect(elements(array) == model)
    }
}
