// Remembers where a session was used, and decides what is suspicious about that:
//
//     moved        a use at a place that is not remembered
//     two places   the second return to an earlier place within `Limits.placeWindow`: A, B, A, B
//
// Labels, IPv4 networks and IPv6 networks are three kinds of places, and each kind has its own
// current place. So a dual-stack client does not move.
//
// A refresh changes no current place: a server-side renderer may send it for the browser.

import Bytes
import Keyspace

package enum PlaceAlert: Sendable {
    case moved, twoPlaces
}

/// A label, or else the /24 or /56 of an address.
struct Place: Equatable {
    let label: ArraySlice<UInt8>
    let ip: ArraySlice<UInt8>
    /// `nil` if there is a label.
    private let network: NetworkAddress?
    fileprivate var isCurrent = false
    fileprivate var leftAt: MachineTime?

    /// Returns `nil` if there is neither a label nor a valid address.
    init?(label: ArraySlice<UInt8>, ip: ArraySlice<UInt8>) {
        let address = NetworkAddress(ip)
        guard address != nil || !label.isEmpty else { return nil }
        (self.label, self.ip) = (label, address == nil ? [] : ip)
        network = label.isEmpty ? address : nil
    }

    /// Ignores the label. Also true if neither side has an address.
    func sharesNetwork(with address: ArraySlice<UInt8>) -> Bool {
        guard let other = Place(label: [], ip: address) else { return ip.isEmpty }
        return Place(label: [], ip: ip)?.isSame(as: other) == true
    }

    fileprivate func isComparable(to other: Place) -> Bool {
        network?.isIPv4 == other.network?.isIPv4
    }

    fileprivate func isSame(as other: Place) -> Bool {
        guard let network, let second = other.network else { return label == other.label }
        return isComparable(to: other)
            && network.sharesPrefix(with: second, bits: network.isIPv4 ? 96 + 24 : 56)
    }
}

struct Places: Equatable {
    /// The latest first.
    private(set) var list: [Place] = []
    /// Each logged visit advances this time, which may run ahead of the clock by a burst.
    private var paidUntil: MachineTime?
    /// When the session left the place of its last return.
    private var swingStart: MachineTime?
    private var movedAt: MachineTime?
    private var twoPlacesAt: MachineTime?

    /// Creates the places of a session that has not moved since its login.
    init(label: ArraySlice<UInt8>, ip: ArraySlice<UInt8>) {
        for label in label.isEmpty ? [label] : [label, []] {
            guard var place = Place(label: label, ip: ip) else { continue }
            place.isCurrent = true
            list.append(place)
        }
    }

    /// Whether a use at the place counts as a move to an unknown one.
    func isUnknown(_ place: Place) -> Bool {
        if list.contains(where: place.isComparable) { return !list.contains(where: place.isSame) }
        // A thief may bring the first label, so its network decides.
        guard !place.label.isEmpty, let network = Place(label: [], ip: place.ip) else {
            return false
        }
        return isUnknown(network)
    }

    /// Whether a validation at the place must be logged.
    func isVisitDue(at place: Place, _ now: MachineTime) -> Bool {
        let paidUntil = paidUntil ?? .zero
        guard let index = list.firstIndex(where: place.isSame), list[index].isCurrent else {
            return paidUntil.duration(since: now).count
                <= (Limits.visitBurst - 1) * Limits.visitInterval.count
        }
        // Only the order would change, which must not use up the burst.
        guard index > 0, let last = self.paidUntil else { return !list[0].isCurrent }
        return last.advanced(by: list[0].isCurrent ? Limits.placeWindow : .zero) <= now
    }

    /// Records a validation, and returns the event to report. `login` is the session's latest.
    mutating func visit(_ place: Place, at now: MachineTime, login: MachineTime) -> PlaceAlert? {
        func isRecent(_ time: MachineTime?) -> Bool {
            time.map { now.duration(since: $0) <= Limits.placeWindow } ?? false
        }
        paidUntil = max(paidUntil ?? now, now).advanced(by: Limits.visitInterval)
        let alert = note(place, at: now, login: login)
        guard !list[0].isCurrent else { return alert }
        if let left = list.firstIndex(where: { $0.isCurrent && place.isComparable(to: $0) }) {
            (list[left].isCurrent, list[left].leftAt) = (false, now)
        }
        list[0].isCurrent = true
        guard isRecent(list[0].leftAt) else { return alert }
        defer { swingStart = list[0].leftAt }
        return isRecent(swingStart) && Self.raise(&twoPlacesAt, now, login) ? .twoPlaces : nil
    }

    /// Makes the place the latest without making it current, and returns the event to report.
    mutating func note(_ place: Place, at now: MachineTime, login: MachineTime) -> PlaceAlert? {
        defer { remember(place) }
        return isUnknown(place) && Self.raise(&movedAt, now, login) ? .moved : nil
    }

    /// Records a step-up. Its place is no move, and all that has happened counts as before it, even
    /// within the same millisecond.
    mutating func logIn(from place: Place?, at now: MachineTime, after previous: MachineTime) {
        // One of two places may be a thief's, and must not stay known.
        if let twoPlacesAt, twoPlacesAt >= previous { (list, paidUntil) = ([], nil) }
        func earlier(_ time: MachineTime?) -> MachineTime? {
            time == now ? now.before(Milliseconds(1)) : time
        }
        (movedAt, twoPlacesAt, swingStart) = (earlier(movedAt), earlier(twoPlacesAt), nil)
        for index in list.indices { list[index].leftAt = nil }
        if let place { remember(place) }
    }

    mutating func remember(_ place: Place) {
        var place = place
        if let index = list.firstIndex(where: place.isSame) {
            guard index > 0 else { return }
            let old = list.remove(at: index)
            (place.isCurrent, place.leftAt) = (old.isCurrent, old.leftAt)
        } else if list.count == Limits.places {
            list.remove(at: list.lastIndex { !$0.isCurrent } ?? 0)
        }
        list.insert(place, at: 0)
    }

    /// Sets the time of an alert, unless it was just raised.
    private static func raise(_ last: inout MachineTime?, _ now: MachineTime, _ login: MachineTime)
        -> Bool
    {
        if let last, last >= login, now.duration(since: last) < Limits.reportInterval {
            return false
        }
        last = now
        return true
    }
}

// MARK: Encoding

// The part of a session's tail. A validation reads it from its end, and usually decodes no place.
//
//     not moved   the login's label | its length 1
//     moved       n | n x (label | ip | is current 1 | left at) | paid until | swing start
//                 | moved at 8 | two places at 8 | key | 128 + its length 1
//
// The key is the label or address of the latest place, if that is current. A time of 0 is none.

enum PlacesPart: Equatable {
    case label(ArraySlice<UInt8>)
    case moved(Places)

    private static let movedFlag = 128

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .label(let label):
            writer.write(label)
            writer.write(UInt8(label.count))
        case .moved(let places):
            places.encode(into: &writer)
            let latest = places.list.first.flatMap { $0.isCurrent ? $0 : nil }
            let key = latest.map { $0.label.isEmpty ? $0.ip : $0.label } ?? []
            writer.write(key)
            writer.write(UInt8(Self.movedFlag + key.count))
        }
    }

    init(_ bytes: ArraySlice<UInt8>) throws(DecodeError) {
        guard let last = bytes.last.map(Int.init) else { throw .truncated }
        guard last % Self.movedFlag <= Limits.placeBytes else { throw .tooLarge(last) }
        var reader = ByteReader(bytes.dropLast())
        let places = last >= Self.movedFlag ? try Places(from: &reader) : nil
        let key = try reader.readBytes(count: last % Self.movedFlag)
        try reader.expectEnd()
        self = places.map(Self.moved) ?? .label(key)
    }

    /// Reads the key, and the alert since `login`, of the valid part that ends at `end`.
    static func summary(in payload: [UInt8], endingAt end: Int, since login: MachineTime)
        -> (key: Range<Int>, alert: PlaceAlert?)
    {
        let last = Int(payload[end - 1])
        let key = end - 1 - last % movedFlag..<end - 1
        guard last >= movedFlag else { return (key, nil) }
        let since = max(login.millisecondsSince1970, 1)
        if payload.word(at: key.lowerBound - 8) >= since { return (key, .twoPlaces) }
        return (key, payload.word(at: key.lowerBound - 16) >= since ? .moved : nil)
    }

    /// Returns the size of a part that is only a label; `nil` for any other.
    static func byteCount(in payload: [UInt8], endingAt end: Int) -> Int? {
        payload[end - 1] < movedFlag ? Int(payload[end - 1]) + 1 : nil
    }
}

extension Places {
    fileprivate func encode(into writer: inout ByteWriter) {
        func number(_ time: MachineTime?) -> UInt64 { time?.millisecondsSince1970 ?? 0 }
        writer.writeCount(list.count)
        for place in list {
            writer.writeLengthPrefixed(place.label)
            writer.writeLengthPrefixed(place.ip)
            writer.write(place.isCurrent)
            writer.writeVarint(number(place.leftAt))
        }
        writer.writeVarint(number(paidUntil))
        writer.writeVarint(number(swingStart))
        writer.write(number(movedAt))
        writer.write(number(twoPlacesAt))
    }

    fileprivate init(from reader: inout ByteReader) throws(DecodeError) {
        func time(_ number: UInt64) throws(DecodeError) -> MachineTime? {
            number == 0 ? nil : try MachineTime(checking: number)
        }
        for _ in 0..<(try reader.readCount(limit: Limits.places)) {
            let label = try reader.readLengthPrefixed(limit: Limits.placeBytes)
            let ip = try reader.readLengthPrefixed(limit: Limits.placeBytes)
            guard var place = Place(label: label, ip: ip) else { throw .invalid("an empty place") }
            (place.isCurrent, place.leftAt) = try (reader.readFlag(), time(reader.readVarint()))
            list.append(place)
        }
        (paidUntil, swingStart) = try (time(reader.readVarint()), time(reader.readVarint()))
        (movedAt, twoPlacesAt) = try (time(reader.readUInt64()), time(reader.readUInt64()))
    }
}
