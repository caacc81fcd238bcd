// A `PagedArray` of references that defers its writes to pages which a copy shares.
//
// Copying such a page retains each of its elements, and each is a miss of the cache: 40 us a page.
// One command can write to thousands of pages while a snapshot shares them. So those writes are
// kept aside, and `settle` makes them later, a few at a time. That changes no result.

@usableFromInline
package struct DeferringArray<Element: Sendable>: Sendable {
    @usableFromInline package internal(set) var stored = PagedArray<Element>()
    /// The elements that differ from the stored ones.
    @usableFromInline var deferred: [Int: Element] = [:]
    /// The same indexes: a dictionary takes long to find one of its last few keys.
    @usableFromInline var unsettled: [Int] = []

    /// More than one turn writes. Beyond it pages are copied at once, in case nobody settles.
    @inlinable static var deferredMax: Int { 65_536 }

    package init() {}

    @inlinable package var count: Int { stored.count }
    @inlinable package var isSettled: Bool { unsettled.isEmpty }

    @inlinable package subscript(index: Int) -> Element {
        @inline(__always)
        get { isSettled ? stored[index] : deferred[index] ?? stored[index] }
        set { if defers(index) { deferred[index] = newValue } else { stored[index] = newValue } }
        @inline(__always)
        _modify {
            if defers(index) {
                yield &deferred[index, default: stored[index]]
            } else {
                yield &stored[index]
            }
        }
    }

    @inlinable package mutating func append(_ element: Element) { stored.append(element) }

    @inlinable mutating func defers(_ index: Int) -> Bool {
        !isSettled && deferred[index] != nil || stored.isShared(at: index) && reserve(index)
    }

    @inlinable mutating func reserve(_ index: Int) -> Bool {
        guard unsettled.count < Self.deferredMax else { return false }
        unsettled.append(index)
        return true
    }

    /// Makes deferred writes until they have taken so many `Steps`. Returns the steps taken.
    package mutating func settle(steps limit: Int) -> Int {
        var steps = 0
        while steps < limit, let index = unsettled.popLast() {
            let copied = stored.isShared(at: index) ? min(count, PagedArray<Element>.pageSize) : 0
            steps += Steps.record + copied * Steps.reference
            if let element = deferred.removeValue(forKey: index) { stored[index] = element }
        }
        if steps > 0, isSettled { (deferred, unsettled) = ([:], []) }
        return steps
    }
}
