// The optional parts at the end of a session's record, from cluster level 3 on. Each has a bit in
// the record's flags (`SessionLayout`). A session without them is stored as at earlier levels.
//
//     bit  part            content and size
//       0  guest           nothing: the flag alone
//       1  oldest id       handle 16
//       2  earlier login   level 1 | time 8 | length-prefixed methods
//      -1  parent          handle 16; the bits below 0 are in the byte before, from level 7 on
//      -2  children        count | handles
//      -3  unused id       nothing
//      -4  refreshed from  length-prefixed address
//      -5  rivals          count | handles
//       7  login's id      digest 16; this and the next two from level 4 on
//       6  device          digest 8 | status 1 | level 1
//       5  places          all up to the next part: `PlacesPart`
//       3  refresh tokens  family 16 | current 16 | previous 16 | previous id 16 | end of the id 4
//                          | end of the previous id 4 | flags 1
//       4  seed            seed 16 | end 4
//
// The ends are milliseconds since the id was issued. The last two parts have fixed sizes, so a
// validation finds them from the record's end. A session with refresh tokens always has room for a
// seed, so that its size never changes; the seed is zero once it is erased.

package import Bytes
import Keyspace

struct SessionTail: Equatable {
    /// Whether the login has yet to get a guest's fields (`Guest.swift`).
    var awaitsGuest = false
    /// The oldest id that is still linked, once the chain has its greatest length (`Chain.swift`).
    var oldest: SessionHandle?
    /// The login of the previous refresh token, while that token is usable after a new login.
    var earlierLogin: Login?
    /// The current handle of the session with which this one ends (`Parents.swift`).
    var parent: SessionHandle?
    /// The current handles of its children, oldest first. Some may have ended.
    var children: [SessionHandle] = []
    /// Whether the previous id stays valid until this one is used (`Rotate.swift`).
    var isUnused = false
    /// The address of the last refresh, unless it is that of the login.
    var refreshedFrom: ArraySlice<UInt8>?
    /// The device's other sessions, if this or they are an unused login (`DeviceLogins.swift`).
    var rivals: [SessionHandle] = []
    /// The id of a login that has asked for a binding. It can always log out (`Bind.swift`).
    var loginID: ShortDigest?
    var device: LoginDevice?
    var places: PlacesPart?
    var tokens: RefreshTokens?
    var seed: KeptSeed?

    /// The bits of both bytes.
    fileprivate enum Part: UInt16 {
        case rivals = 0x8
        case refreshedFrom = 0x10
        case unused = 0x20
        case children = 0x40
        case parent = 0x80
        case guest = 0x100
        case oldest = 0x200
        case earlierLogin = 0x400
        case tokens = 0x800
        case seed = 0x1000
        case places = 0x2000
        case device = 0x4000
        case loginID = 0x8000
    }

    fileprivate static let deviceBytes = 10
    fileprivate static let tokensBytes = 73
    fileprivate static let seedBytes = 20
}

/// The seed of the current id, which is kept so that a retry gets the same id again.
struct KeptSeed: Equatable {
    var seed: Seed
    var until: MachineTime
}

/// What a session stores about its refresh tokens; `Refresh.swift` has the rules.
struct RefreshTokens: Equatable {
    /// The part that all tokens of the session share.
    var family: ShortDigest
    var current: ShortDigest
    /// The token and the id before the last refresh; until the first, the current ones.
    var previous: ShortDigest
    var previousID: ShortDigest
    var idEndsAt: MachineTime
    var previousIDEndsAt: MachineTime
    /// Whether the last refresh has arrived: its id was used. Set at the login too, unless that
    /// names a device (`DeviceLogins.swift`).
    var isUsed = true
    /// Whether the last refresh was a new login.
    var isLogin = false
    /// Whether a stolen token has caused an event since the last refresh.
    var isReported = false
    /// Whether each refresh needs the device key, whatever the policy. From level 4 on.
    var needsProof = false
    /// Whether the tokens are from SESSION BIND. From level 4 on.
    var isForBrowser = false
}

extension SessionView {
    private var flags: UInt16 {
        UInt16(truncatingIfNeeded: payload.word(at: SessionLayout.flags)) & 0xfff8
    }

    private func has(_ part: SessionTail.Part) -> Bool { flags & part.rawValue != 0 }

    var isChild: Bool { has(.parent) }
    package var parent: SessionHandle? { isChild ? tail.parent : nil }
    var hasChildren: Bool { has(.children) }
    var hasRivals: Bool { has(.rivals) }
    var isUnused: Bool { has(.unused) }
    var hasRefreshTokens: Bool { has(.tokens) }

    /// A login reads this in all sessions of its subject, so it is found from the end if possible.
    var loginDevice: LoginDevice? {
        guard has(.device) else { return nil }
        let end = payload.count - fixedPartsBytes
        guard let places = has(.places) ? PlacesPart.byteCount(in: payload, endingAt: end) : 0
        else {
            return tail.device
        }
        var reader = ByteReader(payload[..<(end - places)].suffix(SessionTail.deviceBytes))
        return try? LoginDevice(from: &reader)
    }

    /// The offset after the `PlacesPart`, if there is one.
    var placesEnd: Int? { has(.places) ? payload.count - fixedPartsBytes : nil }

    private var fixedPartsBytes: Int {
        (has(.tokens) ? SessionTail.tokensBytes : 0) + (has(.seed) ? SessionTail.seedBytes : 0)
    }

    /// Whether a use of the id restarts the idle timeout. For a phone only a refresh does.
    var countsUses: Bool { tokens?.isForBrowser ?? true }

    var tokens: RefreshTokens? {
        guard hasRefreshTokens else { return nil }
        var reader = ByteReader(payload.suffix(SessionTail.tokensBytes + SessionTail.seedBytes))
        return try? readTokens(&reader)
    }

    /// The seed, even if its time is over.
    var seed: KeptSeed? {
        guard has(.seed) else { return nil }
        var reader = ByteReader(payload.suffix(SessionTail.seedBytes))
        return (try? readSeed(&reader)) ?? nil
    }

    var tail: SessionTail {
        guard flags != 0 else { return SessionTail() }
        var reader = ByteReader(payload[tailStart...])
        return (try? readTail(&reader)) ?? SessionTail()
    }

    private var tailStart: Int {
        var reader = ByteReader(payload[predecessorStart...])
        _ = try? SessionLayout.readPredecessor(&reader)
        return payload.count - reader.remaining
    }

    func with(_ tail: SessionTail) -> SessionView {
        SessionView(payload[..<tailStart], endingIn: tail)
    }

    init(_ head: ArraySlice<UInt8>, endingIn tail: SessionTail) {
        var writer = ByteWriter(capacity: head.count + 128)
        writer.write(head)
        self.init(writer, endingIn: tail)
    }

    /// Completes a record that is written up to its tail.
    init(_ head: consuming ByteWriter, endingIn tail: SessionTail) {
        var writer = head
        let issuedAt = SessionView(payload: writer.bytes).issuedAt
        var flags = tail.awaitsGuest ? SessionTail.Part.guest.rawValue : 0
        if tail.isUnused { flags |= SessionTail.Part.unused.rawValue }
        func write(end: MachineTime) {
            writer.write(UInt32(clamping: end.duration(since: issuedAt).count))
        }
        func write(_ handles: [SessionHandle], as part: SessionTail.Part) {
            guard !handles.isEmpty else { return }
            flags |= part.rawValue
            writer.writeCount(handles.count)
            for handle in handles { writer.write(handle) }
        }
        if let oldest = tail.oldest {
            flags |= SessionTail.Part.oldest.rawValue
            writer.write(oldest)
        }
        if let login = tail.earlierLogin {
            flags |= SessionTail.Part.earlierLogin.rawValue
            writer.write(login.assurance)
            writer.write(login.at.millisecondsSince1970)
            writer.writeLengthPrefixed(login.methods ?? [])
        }
        if let parent = tail.parent {
            flags |= SessionTail.Part.parent.rawValue
            writer.write(parent)
        }
        write(tail.children, as: .children)
        if let address = tail.refreshedFrom {
            flags |= SessionTail.Part.refreshedFrom.rawValue
            writer.writeLengthPrefixed(address)
        }
        write(tail.rivals, as: .rivals)
        if let id = tail.loginID {
            flags |= SessionTail.Part.loginID.rawValue
            writer.write(id)
        }
        if let device = tail.device {
            flags |= SessionTail.Part.device.rawValue
            device.encode(into: &writer)
        }
        if let places = tail.places {
            flags |= SessionTail.Part.places.rawValue
            places.encode(into: &writer)
        }
        if let tokens = tail.tokens {
            flags |= SessionTail.Part.tokens.rawValue
            writer.write(tokens.family)
            writer.write(tokens.current)
            writer.write(tokens.previous)
            writer.write(tokens.previousID)
            write(end: tokens.idEndsAt)
            write(end: tokens.previousIDEndsAt)
            let (used, login): (UInt8, UInt8) = (tokens.isUsed ? 1 : 0, tokens.isLogin ? 2 : 0)
            let bound: UInt8 = (tokens.needsProof ? 8 : 0) | (tokens.isForBrowser ? 16 : 0)
            writer.write(used | login | bound | (tokens.isReported ? 4 : 0))
        }
        if tail.seed != nil || tail.tokens != nil {
            flags |= SessionTail.Part.seed.rawValue
            writer.write(tail.seed?.seed ?? Seed(high: 0, low: 0))
            write(end: tail.seed?.until ?? .zero)
        }
        // A copy without spare capacity, which would stay allocated for the session's life.
        var payload = writer.bytes.withUnsafeBufferPointer { [UInt8]($0) }
        payload[SessionLayout.flags] = payload[SessionLayout.flags] & 7 | UInt8(flags & 0xf8)
        payload[SessionLayout.flags + 1] = UInt8(flags >> 8)
        self.init(payload: payload)
    }

    func readTail(_ reader: inout ByteReader) throws(DecodeError) -> SessionTail {
        guard has(.seed) || !has(.tokens) else { throw .unknownTag(UInt8(flags >> 8)) }
        var tail = SessionTail(awaitsGuest: has(.guest), isUnused: isUnused)
        if has(.oldest) { tail.oldest = try reader.readHandle() }
        if has(.earlierLogin) {
            tail.earlierLogin = Login(
                assurance: try reader.readUInt8(),
                at: try MachineTime(checking: try reader.readUInt64()),
                methods: try reader.readLengthPrefixed(limit: Limits.labelBytes)
            )
        }
        if has(.parent) { tail.parent = try reader.readHandle() }
        if hasChildren { tail.children = try reader.readHandles() }
        if has(.refreshedFrom) {
            tail.refreshedFrom = try reader.readLengthPrefixed(limit: Limits.refreshAddressBytes)
        }
        if hasRivals { tail.rivals = try reader.readHandles() }
        if has(.loginID) { tail.loginID = try reader.readShortDigest() }
        if has(.device) { tail.device = try LoginDevice(from: &reader) }
        if has(.places) {
            tail.places = try PlacesPart(
                reader.readBytes(count: reader.remaining - fixedPartsBytes)
            )
        }
        if has(.tokens) { tail.tokens = try readTokens(&reader) }
        if has(.seed) { tail.seed = try readSeed(&reader) }
        return tail
    }

    private func readTokens(_ reader: inout ByteReader) throws(DecodeError) -> RefreshTokens {
        var tokens = RefreshTokens(
            family: try reader.readShortDigest(),
            current: try reader.readShortDigest(),
            previous: try reader.readShortDigest(),
            previousID: try reader.readShortDigest(),
            idEndsAt: try readEnd(&reader),
            previousIDEndsAt: try readEnd(&reader)
        )
        let flags = try reader.readUInt8()
        guard flags < 32 else { throw .unknownTag(flags) }
        tokens.isUsed = flags & 1 != 0
        tokens.isLogin = flags & 2 != 0
        tokens.isReported = flags & 4 != 0
        tokens.needsProof = flags & 8 != 0
        tokens.isForBrowser = flags & 16 != 0
        return tokens
    }

    private func readSeed(_ reader: inout ByteReader) throws(DecodeError) -> KeptSeed? {
        let kept = KeptSeed(seed: try reader.readSeed(), until: try readEnd(&reader))
        return kept.until > issuedAt ? kept : nil
    }

    private func readEnd(_ reader: inout ByteReader) throws(DecodeError) -> MachineTime {
        issuedAt.advanced(by: Milliseconds(UInt64(try reader.readUInt32())))
    }
}
