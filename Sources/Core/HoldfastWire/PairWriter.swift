// Lets one function describe a map, which then becomes a value or goes straight into the output.

/// Takes the pairs of a map, in order.
@usableFromInline
package protocol PairSink {
    mutating func add(_ name: StaticString, _ number: Int64?)
    mutating func add(_ name: StaticString, _ bytes: ArraySlice<UInt8>)
    mutating func add(_ name: StaticString, copying bytes: UnsafeRawBufferPointer)
}

extension [RESPPair]: PairSink {
    @usableFromInline
    package mutating func add(_ name: StaticString, _ number: Int64?) {
        append(RESPPair(name, number.map(RESPValue.integer) ?? .null))
    }

    @usableFromInline
    package mutating func add(_ name: StaticString, _ bytes: ArraySlice<UInt8>) {
        append(RESPPair(name, .bulk(bytes)))
    }

    @usableFromInline
    package mutating func add(_ name: StaticString, copying bytes: UnsafeRawBufferPointer) {
        add(name, [UInt8](bytes)[...])
    }
}

/// Encodes pairs into reserved space. Inlinable, so that a name becomes a few stores.
@usableFromInline
package struct PairWriter: PairSink {
    @usableFromInline var writer: RESPWriter
    fileprivate let version: RESPVersion
    @usableFromInline var count = 0

    @inlinable @inline(__always)
    mutating func open(_ name: StaticString) {
        count &+= 1
        writer.bulk(raw: .init(start: name.utf8Start, count: name.utf8CodeUnitCount))
    }

    @inlinable @inline(__always)
    package mutating func add(_ name: StaticString, _ number: Int64?) {
        open(name)
        write(number)
    }

    @usableFromInline mutating func write(_ number: Int64?) {
        if let number { return writer.line(":", number) }
        if version == .two { return writer.line("$", -1) }
        writer.line("_", UnsafeBufferPointer(start: nil, count: 0))
    }

    @inlinable @inline(__always)
    package mutating func add(_ name: StaticString, _ bytes: ArraySlice<UInt8>) {
        bytes.withUnsafeBytes { add(name, copying: $0) }
    }

    @inlinable @inline(__always)
    package mutating func add(_ name: StaticString, copying bytes: UnsafeRawBufferPointer) {
        open(name)
        writer.bulk(raw: bytes)
    }
}

extension ReplyWriter {
    /// Writes a map whose first pairs take at most `bytesMax`: write `more` keys and values next.
    /// It must have 10 to 49 pairs, because its header is written last, with two digits.
    package mutating func map(bytesMax: Int, more: Int, _ body: (inout PairWriter) -> Void) {
        let version = version
        buffer.writeRESP(bytesMax: bytesMax) { writer in
            var pairs = PairWriter(writer: writer, version: version)
            pairs.writer.line("*", 10)
            body(&pairs)
            let count = Int64(pairs.count + more)
            precondition(10...49 ~= count)
            if version == .two { writer.line("*", 2 * count) } else { writer.line("%", count) }
            writer = pairs.writer
        }
    }
}
