// An array in pages of 4 KiB, for tables that are written while a snapshot reads them.
//
// A copy shares all pages. The first write to the copy or the original duplicates the list of pages
// (one pointer for each) and the one page that it changes. So a snapshot costs the writer a page
// at a time, whereas a flat array would be copied as a whole. Growth never copies a full page.

/// Inlinable, because generic code is not specialized across modules otherwise.
@usableFromInline
package struct PagedArray<Element: Sendable>: Sendable {
    @usableFromInline var pages: [[Element]] = []
    @usableFromInline package internal(set) var count = 0

    package init() {}

    /// Elements in a page. With the array's header of 32 bytes they fill exactly one page of
    /// memory. Any other size shares memory pages with short-lived log entries, and keeps the
    /// allocator from returning those pages when the log is compacted.
    @inline(__always)
    @inlinable static var pageSize: Int { (4_096 - 32) / MemoryLayout<Element>.stride }

    @inlinable package subscript(index: Int) -> Element {
        @inline(__always)
        get { pages[index / Self.pageSize][index % Self.pageSize] }
        // `_modify` allocates wherever it is not inlined.
        set { pages[index / Self.pageSize][index % Self.pageSize] = newValue }
        @inline(__always)
        _modify { yield &pages[index / Self.pageSize][index % Self.pageSize] }
    }

    /// Whether a write to this element would copy its page.
    @inlinable mutating func isShared(at index: Int) -> Bool {
        // `Array` has no such test, but is only a reference to its storage.
        withUnsafeMutablePointer(to: &pages[index / Self.pageSize]) {
            $0.withMemoryRebound(to: ArrayStorage.self, capacity: 1) {
                !isKnownUniquelyReferenced(&$0.pointee)
            }
        }
    }

    @inlinable package mutating func append(_ element: Element) {
        let page = count / Self.pageSize
        if page == pages.count {
            pages.append([])
            // The first page grows as it fills: an empty group must stay small.
            if page > 0 { pages[page].reserveCapacity(Self.pageSize) }
        }
        pages[page].append(element)
        count += 1
    }

    /// Removes the last element. The array must not be empty.
    @inlinable package mutating func removeLast() -> Element {
        precondition(count > 0)
        count -= 1
        let page = count / Self.pageSize
        let element = pages[page].removeLast()
        if pages[page].isEmpty { pages.removeLast() }
        return element
    }
}

/// Stands for the storage of an array. Without optimization, the test would retain an `AnyObject`.
@usableFromInline final class ArrayStorage {}
