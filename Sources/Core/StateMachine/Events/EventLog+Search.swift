// Searches the event log. A search for a subject skips most chunks by their filters. In the others
// it reads the outline of each event, and decodes only those that match.

import Bytes
import Keyspace

/// A Bloom filter of the subjects of a chunk's session events. It errs for about one in a hundred.
struct SubjectFilter: Equatable, Sendable {
    private var words = SIMD16<UInt64>()
    private(set) var hasAddressWithoutSubject = false

    fileprivate static func hash(_ subject: ArraySlice<UInt8>) -> UInt64 {
        subject.withUnsafeBytes { DigestFunction.contribution($0) }
    }

    /// Four bits, all in one word.
    private static func bits(_ hash: UInt64) -> UInt64 {
        (1...4).reduce(0) { (bits, part: UInt64) in bits | 1 &<< (hash &>> (12 * part)) }
    }

    mutating func insert(_ event: borrowing SessionEvent) {
        guard event.kind.isSessionEvent else { return }
        if event.subject.isEmpty, !event.ip.isEmpty { hasAddressWithoutSubject = true }
        let hash = Self.hash(event.subject)
        words[Int(hash >> 60)] |= Self.bits(hash)
    }

    fileprivate func mayContain(_ hash: UInt64) -> Bool {
        Self.bits(hash) & ~words[Int(hash >> 60)] == 0
    }
}

/// The kinds by which the dashboard selects events. Each chunk knows which of them it has.
package struct EventTopic: Sendable {
    package let kind: SessionEvent.Kind
    /// Whether an id was used after it was replaced. Uses after a logout are far more common.
    package var isReuse = false

    package static let all =
        (0..<127).compactMap(SessionEvent.Kind.init(rawValue:)).map { EventTopic(kind: $0) }
        + [EventTopic(kind: .usedAfterEnd, isReuse: true)]

    /// The bits of the topics that outlast the others. They are part of the rules of level 6.
    static let signs = bits { $0.isSign }
    static let rare = bits {
        $0.isSign
            || [.moved, .newDevice, .loginRefused, .commandRefused, .idsGuessed].contains($0.kind)
    }

    private static func bits(_ isChosen: (EventTopic) -> Bool) -> UInt128 {
        all.filter(isChosen).reduce(0) { $0 | $1.bit }
    }

    /// Whether it is a sign of theft, or an operator's change.
    private var isSign: Bool {
        isReuse || kind == .twoPlaces || kind == .mismatch
            || !kind.isSessionEvent && kind.rawValue < SessionEvent.Kind.loginRefused.rawValue
    }

    var bit: UInt128 { 1 << (isReuse ? 127 : kind.rawValue) }
}

extension EventTopic {
    init(_ kind: SessionEvent.Kind, reason: some Collection<UInt8>) {
        self.kind = kind
        isReuse =
            kind == .usedAfterEnd
            && (reason.elementsEqual("rotated".utf8) || reason.elementsEqual("refreshed".utf8))
    }
}

/// What a search can ask of an encoded event. The texts are valid only during that call.
struct EventOutline {
    let id: EventID
    let kind: SessionEvent.Kind
    let owner: EventOwner
    let handle: SessionHandle?
    let reason: UnsafeRawBufferPointer
    fileprivate let subject: UnsafeRawBufferPointer

    func isSessionEvent(of expected: ArraySlice<UInt8>, in scope: ApplicationScope) -> Bool {
        kind.isSessionEvent && owner.isIn(scope) && subject.count == expected.count
            && expected.withUnsafeBytes { $0.bytes.isEqual(to: subject.bytes) }
    }
}

extension EventLog.Chunk {
    /// Returns the offset of each matching event, and the log index of the event before it.
    fileprivate func find(_ matches: (EventOutline) -> Bool) -> [(offset: Int, after: UInt64)] {
        var found: [(offset: Int, after: UInt64)] = []
        // The bytes were written here, or checked when a snapshot was read.
        bytes.withUnsafeBytes { bytes in
            var (offset, index): (Int, UInt64) = (0, 0)
            @discardableResult func number() -> UInt64 {
                var (value, shift): (UInt64, UInt64) = (0, 0)
                repeat {
                    value |= UInt64(bytes[offset] & 0x7f) &<< shift
                    (offset, shift) = (offset + 1, shift + 7)
                } while bytes[offset - 1] >= 0x80
                return value
            }
            @discardableResult func take(_ count: UInt64) -> UnsafeRawBufferPointer {
                offset += Int(count)
                return UnsafeRawBufferPointer(rebasing: bytes[offset - Int(count)..<offset])
            }
            while offset < bytes.count {
                let start = (offset: offset, after: index)
                index += number()
                let id = EventID(index: index, ordinal: UInt32(truncatingIfNeeded: number()))
                let byte = take(1)[0]
                guard let kind = SessionEvent.Kind(rawValue: byte & ~SessionEvent.hasOwner) else {
                    return
                }
                let owner = EventOwner(byte: byte & SessionEvent.hasOwner == 0 ? 0 : take(1)[0])
                number()  // time
                var handle: SessionHandle?
                if kind.isSessionEvent {
                    let words = take(16)
                    handle = SessionHandle(
                        high: words.bytes.word(at: 0),
                        low: words.bytes.word(at: 8)
                    )
                } else {
                    number()  // count
                }
                let subject = take(number())
                let reason = take(number())
                take(number())  // actor
                take(number())  // ip
                let tag = kind.isSessionEvent ? take(1)[0] : 0
                if tag == Incident.tag {
                    take(number())
                    take(number() + 1)
                } else {
                    take(16 * UInt64(tag))  // successor
                }
                if matches(
                    .init(
                        id: id,
                        kind: kind,
                        owner: owner,
                        handle: handle,
                        reason: reason,
                        subject: subject
                    )
                ) {
                    found.append(start)
                }
            }
        }
        return found
    }

    /// Returns the matching events, newest first.
    fileprivate func events(where matches: (EventOutline) -> Bool) -> [SessionEvent] {
        find(matches).reversed().compactMap {
            var reader = ByteReader(bytes[$0.offset...])
            return try? SessionEvent(from: &reader, after: $0.after)
        }
    }
}

/// The events that a reader gets.
package enum EventSelection: Equatable, Sendable {
    case sessions(of: ApplicationScope)
    case allSessions
    /// With those of administration.
    case all
}

package struct EventBatch: Sendable {
    package var events: [SessionEvent] = []
    /// Where the reader continues.
    package var last: EventID
    /// Whether the sessions of other applications have events up to there.
    package var isPartial = false
}

extension EventLog {
    /// Returns up to `limit` events after `id`, or from the oldest retained event if `id` is `nil`.
    /// Returns `nil` if some events after `id` were dropped, or if `id` is beyond the last event.
    func batch(after id: EventID?, limit: Int, _ selection: EventSelection) -> EventBatch? {
        var page = EventBatch(last: id ?? lastDroppedID)
        guard lastDroppedID <= page.last, page.last <= lastID else { return nil }
        var count = 0
        for chunk in chunks where chunk.lastID > page.last && count < limit {
            let found = chunk.events { event in
                guard event.id > page.last, count < limit else { return false }
                page.last = event.id
                guard event.kind.isSessionEvent || selection == .all else { return false }
                if case .sessions(let scope) = selection, !event.owner.isIn(scope) {
                    page.isPartial = true
                    return false
                }
                count += 1
                return true
            }
            page.events += found.reversed()
        }
        return page
    }

    /// The work of a search, and of changing each event of some chunks together with a tombstone.
    static func steps(changing chunks: Int) -> Int {
        (1 + chunks) * 256 * Steps.record
    }

    func newest(_ limit: Int, in numbers: [Int], where matches: (EventOutline) -> Bool)
        -> [SessionEvent]
    {
        var found: [SessionEvent] = []
        for number in numbers.reversed() where found.count < limit {
            found += chunks[number].events(where: matches).prefix(limit - found.count)
        }
        return found
    }

    func newest(
        _ limit: Int,
        of subject: ArraySlice<UInt8>,
        in scope: ApplicationScope,
        before end: EventID?
    ) -> [SessionEvent] {
        let (hash, end) = (SubjectFilter.hash(subject), end ?? EventID(index: .max, ordinal: 0))
        let numbers = chunks.indices.filter {
            chunks[$0].firstID < end && chunks[$0].subjects.mayContain(hash)
        }
        return newest(limit, in: numbers) {
            $0.id < end && $0.isSessionEvent(of: subject, in: scope)
        }
    }

    /// Returns the numbers of the chunks that have an event of the subject, or an address without
    /// a subject.
    func chunksToErase(for subject: ArraySlice<UInt8>, in scope: ApplicationScope) -> [Int] {
        let hash = SubjectFilter.hash(subject)
        return chunks.indices.filter { number in
            chunks[number].subjects.hasAddressWithoutSubject
                || chunks[number].subjects.mayContain(hash)
                    && !chunks[number].find { $0.isSessionEvent(of: subject, in: scope) }
                        .isEmpty
        }
    }

    /// Returns the subject of an ended session from the event of its end; empty if that is gone,
    /// or is far among those of the same time.
    func subject(of tombstone: TombstoneView) -> ArraySlice<UInt8> {
        let (handle, time) = (tombstone.handle, tombstone.endedAt)
        guard let first = chunks.indices.first(where: { chunks[$0].latestTime >= time }) else {
            return []
        }
        for chunk in chunks[first...].prefix(Limits.chunksPerLookup) {
            // A copy: a slice would make the next append copy the chunk.
            if let event = chunk.events(where: { $0.handle == handle }).first {
                return Array(event.subject)[...]
            }
        }
        return []
    }
}
