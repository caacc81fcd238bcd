// Copies records and the buckets of their indexes to new memory, for the server's `Defragmenter`.

extension Keyspace {
    /// Relocates the chosen records and buckets with these numbers, which changes no state. Returns
    /// their size. No index has more buckets than there are records.
    package mutating func relocate(
        _ range: Range<Int>,
        where isChosen: (UnsafeRawBufferPointer) -> Bool
    ) -> Int {
        var bytes = records.relocate(range, where: isChosen)
        for number in databases.indices where databases[number].index.count > 0 {
            bytes += databases[number].index.relocate(range, where: isChosen)
        }
        return bytes + members.relocate(range, where: isChosen)
            + attachmentIndex.byHandle.relocate(range, where: isChosen)
            + attachmentIndex.bySubject.relocate(range, where: isChosen)
    }
}
