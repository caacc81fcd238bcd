// Applies `Places` to validations and refreshes. The leader logs a validation at another place
// before it replies; if it cannot append, it replies anyway.
//
// It must never end a session, or change the address and the user agent of its login.

package import Bytes
package import Keyspace

/// A validation at another place than the latest.
package struct Visit: Equatable, Sendable {
    package var handle: SessionHandle
    var label: ArraySlice<UInt8>
    var ip: ArraySlice<UInt8>

    package init(_ request: ValidateSession) {
        (handle, label, ip) = (request.handle, request.client.place?[...] ?? [], request.client.ip)
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.writeLengthPrefixed(label)
        writer.writeLengthPrefixed(ip)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        handle = try reader.readHandle()
        label = try reader.readLengthPrefixed(limit: Limits.placeBytes)
        ip = try reader.readLengthPrefixed(limit: Limits.labelBytes)
    }
}

extension SessionView {
    fileprivate var places: Places {
        switch tail.places ?? .label([]) {
        case .label(let label): Places(label: label, ip: ip)
        case .moved(let places): places
        }
    }

    fileprivate func with(_ places: Places) -> SessionView {
        var tail = tail
        tail.places = .moved(places)
        return with(tail)
    }

    /// Returns the session as if its login had named the place's label; `nil` if it may have moved.
    /// Often only the proxy knows the label, and a list of places takes about 50 bytes more.
    fileprivate func adoptingLabel(of place: Place) -> SessionView? {
        var tail = tail
        guard tail.places == nil, !place.label.isEmpty, place.sharesNetwork(with: ip) else {
            return nil
        }
        tail.places = .label(place.label)
        return with(tail)
    }

    /// Returns the session after a rotation with a login, which may have a new address.
    func afterStepUp(
        of old: SessionView,
        from address: ArraySlice<UInt8>?,
        label: ArraySlice<UInt8>
    ) -> SessionView {
        guard tail.places != nil || !label.isEmpty else { return self }
        let before = old.places
        var places = before
        places.logIn(from: nil, at: loggedInAt, after: old.loggedInAt)
        // A rotation without a label must not hide the label of its network from the list.
        if let place = Place(label: label, ip: address ?? []),
            !label.isEmpty || places.list.first?.sharesNetwork(with: place.ip) != true
        {
            places.remember(place)
        }
        return places == before ? self : with(places)
    }

    package func placeAlert(since login: MachineTime) -> PlaceAlert? {
        placesEnd.flatMap { PlacesPart.summary(in: payload, endingAt: $0, since: login).alert }
    }

    /// Returns the alert for a validation, and whether to log it as a visit.
    @inline(never)
    func checkPlace(label: [UInt8]?, ip presented: ArraySlice<UInt8>, at now: MachineTime)
        -> (alert: PlaceAlert?, isVisitDue: Bool)
    {
        let end = placesEnd
        let (key, alert) =
            end.map { PlacesPart.summary(in: payload, endingAt: $0, since: loggedInAt) }
            ?? (ip.indices, nil)
        let isLatest = payload.withUnsafeBytes { bytes in
            let key = UnsafeRawBufferPointer(rebasing: bytes[key])
            // Without a part the key is the login's address, which a first label may spell.
            return label?.withUnsafeBytes { end != nil && $0.bytes.isEqual(to: key.bytes) }
                ?? presented.withUnsafeBytes { $0.isEmpty || $0.spellsNetwork(of: key) }
        }
        guard !isLatest, let place = Place(label: label?[...] ?? [], ip: presented) else {
            return (alert, false)
        }
        let places = places
        // The reply must not depend on whether this visit can be logged.
        return (
            alert ?? (places.isUnknown(place) ? .moved : nil), places.isVisitDue(at: place, now)
        )
    }
}

extension UnsafeRawBufferPointer {
    /// Whether two addresses are equal, or begin with the same three numbers of IPv4 or four groups
    /// of IPv6. That spares nearly all validations the parser.
    fileprivate func spellsNetwork(of other: UnsafeRawBufferPointer) -> Bool {
        if bytes.isEqual(to: other.bytes) { return true }
        // An IPv4 address in the notation of IPv6 begins with a zero or a colon.
        guard first != UInt8(ascii: "0") else { return false }
        var (dots, colons, previous) = (0, 0, UInt8(ascii: ":"))
        for (byte, expected) in zip(self, other) {
            guard byte == expected else { break }
            if byte == UInt8(ascii: ".") { dots += 1 }
            if byte == UInt8(ascii: ":") { colons = byte == previous ? .min : colons + 1 }
            if dots == 3 || colons == 4 { return true }
            previous = byte
        }
        return false
    }
}

extension StateMachine {
    /// Returns where a session was last used; `nil` if its policy has no places.
    package func lastPlace(of session: SessionView)
        -> (label: ArraySlice<UInt8>, ip: ArraySlice<UInt8>)?
    {
        guard policy(of: session).hasPlaces else { return nil }
        return session.places.list.first.map { ($0.label, $0.ip) } ?? ([], [])
    }

    mutating func apply(_ visits: [Visit]) -> Outcome {
        for visit in visits {
            guard let record = usableSession(of: visit.handle),
                let place = Place(label: visit.label, ip: visit.ip)
            else { continue }
            let session = SessionView(payload: records.payload(record))
            var places = session.places
            // Other visits may have been on their way.
            guard places.isVisitDue(at: place, time) else { continue }
            report(places.visit(place, at: time, login: session.loggedInAt), of: session, at: place)
            store(session.adoptingLabel(of: place) ?? session.with(places), in: record)
        }
        return .ok
    }

    /// Returns the refreshed session with the place of its refresh.
    mutating func noting(
        _ refresh: RefreshSession,
        of previous: SessionView,
        in session: SessionView
    ) -> SessionView {
        guard policy(of: session).hasPlaces else { return session }
        let place = Place(label: refresh.client.place?[...] ?? [], ip: refresh.client.ip)
        let old = session.places
        var places = old
        if refresh.isLogin {
            places.logIn(from: place, at: time, after: previous.loggedInAt)
        } else if let place {
            report(places.note(place, at: time, login: session.loggedInAt), of: session, at: place)
        }
        return places == old ? session : session.with(places)
    }

    private mutating func report(_ alert: PlaceAlert?, of session: SessionView, at place: Place) {
        guard let alert else { return }
        report(alert == .moved ? .moved : .twoPlaces, of: session, place.label, place.ip)
        if alert == .moved { signals.moved &+= 1 } else { signals.twoPlaces &+= 1 }
    }
}
