// Encodes a large reply a slice at a time. The reply shares the bytes of its values with the store,
// so a client that reads slowly, or one of many that get the same message, costs no copy of them.

package import NIOCore

/// How large a reply is.
package struct ReplyFootprint: Sendable {
    /// The length of its strings.
    package private(set) var bytes = 0
    /// The number of elements in its arrays and sets, and of pairs in its maps.
    package private(set) var elements = 0
    package private(set) var pairs = 0

    private var visitsLeft: Int

    /// An estimate stays below the size of the largest reply, whatever its sample was.
    private static let estimatedBytesMax = 96 * 1024 * 1024

    /// Beyond `visitsMax` elements, assumes that the rest of a list of strings is like its start.
    package init(of value: RESPValue, visitsMax: Int = .max) {
        visitsLeft = visitsMax
        add(value)
    }

    /// About the length of its encoding.
    package var wireBytes: Int { bytes + 8 * (elements + 2 * pairs) }
    /// Its memory without the strings.
    package var structureBytes: Int {
        elements * MemoryLayout<RESPValue>.stride + pairs * MemoryLayout<RESPPair>.stride
    }

    private mutating func add(_ value: RESPValue, isNested: Bool = false) {
        switch value {
        case .bulk(let string): bytes += string.count
        case .array(let values), .set(let values), .push(let values):
            elements += values.count
            add(count: values.count, isNested: isNested) { $0.add(values[$1], isNested: true) }
        case .map(let map):
            pairs += map.count
            add(count: map.count, isNested: isNested) { all, index in
                all.bytes += map[index].keySize
                guard map[index].integer == nil else { return }
                if let string = map[index].string { return all.bytes += string.count }
                all.add(map[index].value, isNested: true)
            }
        default: break
        }
    }

    @inline(__always)
    private mutating func add(
        count: Int,
        isNested: Bool,
        _ element: (inout ReplyFootprint, Int) -> Void
    ) {
        // The replies in that to EXEC have nothing in common, so each of them is visited.
        let visitsMin = isNested ? 1 : visitsLeft
        let before = bytes
        var visited = 0
        while visited < count, visited < visitsMin || visitsLeft > 0 {
            visitsLeft -= 1
            element(&self, visited)
            visited += 1
        }
        guard visited < count, visited > 0 else { return }
        let estimate = before + (bytes - before) / visited * count
        bytes = max(bytes, min(estimate, Self.estimatedBytesMax))
    }
}

/// The part of some replies that is not encoded yet.
package struct SlicedReply: Sendable {
    /// An aggregate whose header is written, and the position of its next element.
    private struct Level {
        var values: [RESPValue] = []
        var pairs: [RESPPair] = []
        var next = 0
    }

    private var levels: [Level]
    /// The rest of a string whose header is written.
    private var string: ArraySlice<UInt8>?
    private let version: RESPVersion

    package init(_ replies: [RESPValue], version: RESPVersion) {
        levels = [Level(values: replies)]
        self.version = version
    }

    package var isDone: Bool { levels.isEmpty }

    /// Appends to `buffer` until it has about `bytesMax` bytes, or the replies are complete.
    package mutating func write(into buffer: inout ByteBuffer, bytesMax: Int) {
        var writer = ReplyWriter(buffer: ByteBuffer(), version: version)
        swap(&writer.buffer, &buffer)
        while !isDone, writer.buffer.readableBytes < bytesMax {
            let room = bytesMax - writer.buffer.readableBytes
            if let rest = string.take() {
                writer.buffer.writeBytes(rest.prefix(room))
                if rest.count > room {
                    string = rest.dropFirst(room)
                } else {
                    writer.buffer.writeLineEnd()
                }
            } else if let value = takeNext() {
                open(value, room: room, &writer)
            }
        }
        swap(&writer.buffer, &buffer)
    }

    /// Returns the next element of the innermost aggregate, or closes that.
    private mutating func takeNext() -> RESPValue? {
        let last = levels.count - 1
        let next = levels[last].next
        levels[last].next += 1
        if next < levels[last].values.count { return levels[last].values[next] }
        if next < 2 * levels[last].pairs.count {
            return next.isMultiple(of: 2)
                ? levels[last].pairs[next / 2].key : levels[last].pairs[next / 2].value
        }
        levels.removeLast()
        return nil
    }

    private mutating func open(_ value: RESPValue, room: Int, _ writer: inout ReplyWriter) {
        switch value {
        case .bulk(let bytes) where bytes.count > room:
            writer.buffer.writeRESPLine("$", Int64(bytes.count))
            string = bytes
        case .array(let values):
            writer.array(values.count)
            levels.append(Level(values: values))
        case .set(let values):
            writer.set(values.count)
            levels.append(Level(values: values))
        case .push(let values):
            writer.push(values.count)
            levels.append(Level(values: values))
        case .map(let pairs):
            writer.map(pairs.count)
            levels.append(Level(pairs: pairs))
        default: writer.value(value)
        }
    }
}
