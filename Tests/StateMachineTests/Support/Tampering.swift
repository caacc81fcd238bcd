// Plants faults in a machine, by writing stored properties that the module keeps private. If no
// method gives access, the write uses the property's offset in memory, which
// Swift provides for key paths, even read-only ones.

@testable import Keyspace
@testable import StateMachine

/// Changes a stored property whose setter is private.
func tamper<Root, Value>(
    _ root: inout Root,
    _ property: KeyPath<Root, Value>,
    _ change: (inout Value) -> Void
) {
    guard let offset = MemoryLayout<Root>.offset(of: property) else {
        preconditionFailure("not a stored property")
    }
    withUnsafeMutableBytes(of: &root) { bytes in
        let range = UnsafeMutableRawBufferPointer(
            rebasing: bytes[offset..<offset + MemoryLayout<Value>.size]
        )
        range.withMemoryRebound(to: Value.self) { change(&$0[0]) }
    }
}

/// `HashIndex` with the same properties in the same order, all writable.
private struct OpenIndex {
    var buckets: PagedArray<[HashIndex.Entry]>
    var count: Int
}

/// `SubjectIndex`, likewise.
private struct OpenSubjects {
    enum List {
        case one(RecordID)
        case several([RecordID])
    }

    var index: OpenIndex
    var lists: PagedArray<List>
    var free: PagedArray<RecordID>
    var arrayCount: Int
}

extension HashIndex {
    /// Moves the entries of one bucket to another, where lookups do not find them.
    mutating func misplace(bucket: Int, to other: Int) {
        var open = unsafeBitCast(self, to: OpenIndex.self)
        let moved = open.buckets[bucket]
        open.buckets[bucket] = []
        open.buckets[other] += moved
        self = unsafeBitCast(open, to: HashIndex.self)
    }
}

extension SubjectIndex {
    /// Empties a list without removing it.
    mutating func emptyList(_ number: Int) {
        var open = unsafeBitCast(self, to: OpenSubjects.self)
        open.lists[number] = .several([])
        self = unsafeBitCast(open, to: SubjectIndex.self)
    }
}
