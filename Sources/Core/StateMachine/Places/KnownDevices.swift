// Remembers the devices from which a subject has logged in, from cluster level 4 on. One record
// for each subject, which expires with its last device:
//
//     kind 1 | owner 1 | subject | n | n x (digest 8 | last login | level 1 | flags 1 | raised)
//
// The flags are 1 if the device is known, and 2 if `raised` follows.
//
// A thief with the password must not gain by trying twice. So a login learns the level that its
// device had reached before. And once a subject has used a second factor, a further device stays
// new until it does too.
//
// From level 5 on, a second factor counts for 90 days, or until a logout from elsewhere.

import Bytes
import Keyspace

/// What a login has learned about its device. The session keeps it for retries and step-ups.
package struct LoginDevice: Equatable, Sendable {
    package enum Status: UInt8, Sendable {
        case first, known, new
    }

    var digest: UInt64
    package var status: Status
    /// The highest level of the device's earlier logins that still counts.
    package var assurance: UInt8
}

extension LoginDevice {
    func encode(into writer: inout ByteWriter) {
        writer.write(digest)
        writer.write(status.rawValue)
        writer.write(assurance)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        (digest, status) = try (reader.readUInt64(), reader.readEnum(Status.self))
        assurance = try reader.readUInt8()
    }
}

struct KnownDevices {
    private struct Device {
        var digest: UInt64
        var loggedInAt = MachineTime.zero
        var assurance: UInt8 = 0
        var isKnown = false
        /// When it reached `assurance`, or zero after a withdrawal. `nil` for the last login.
        var raisedAt: MachineTime?

        func level(at now: MachineTime) -> UInt8 {
            let end = (raisedAt ?? loggedInAt).advanced(by: Limits.deviceLifetime)
            return raisedAt != .zero && now < end ? assurance : min(assurance, secondFactor - 1)
        }
    }

    /// What a login can add, besides the subject: the record, the session's part and an event.
    static let addedBytesMax = 256
    private static let secondFactor: UInt8 = 2

    /// The offset of the application.
    static let owner = 1

    let subject: ArraySlice<UInt8>
    let application: ApplicationID
    /// The latest last.
    private var devices: [Device] = []

    fileprivate init(subject: ArraySlice<UInt8>, in application: ApplicationID) {
        (self.subject, self.application) = (subject, application)
    }

    /// Reads only the subject of a stored record.
    fileprivate static func subject(in payload: [UInt8]) -> ArraySlice<UInt8> {
        var reader = ByteReader(payload.dropFirst(2))
        return (try? reader.readLengthPrefixed(limit: Limits.subjectBytes)) ?? []
    }

    var deadline: MachineTime? { devices.last?.loggedInAt.advanced(by: Limits.deviceLifetime) }

    /// `others` are the subject's other live sessions, which can outlast their devices' entries.
    fileprivate mutating func logIn(
        _ digest: UInt64,
        _ assurance: UInt8,
        at now: MachineTime,
        lapses: Bool,
        others: () -> [SessionView]
    ) -> LoginDevice {
        devices.removeAll { now.duration(since: $0.loggedInAt) >= Limits.deviceLifetime }
        let index = devices.firstIndex { $0.digest == digest }
        var device = index.map { devices.remove(at: $0) } ?? Device(digest: digest)
        var isFirst = index == nil && devices.isEmpty
        var highest = devices.map(\.assurance).max() ?? 0
        for session in device.isKnown ? [] : others() {
            guard let other = session.loginDevice else { continue }
            isFirst = false
            highest = max(highest, session.assurance, other.assurance)
            if other.digest == digest,
                other.status != .new || session.assurance >= Self.secondFactor
            {
                device.isKnown = true
            }
        }
        let status: LoginDevice.Status = isFirst ? .first : device.isKnown ? .known : .new
        let answer = LoginDevice(digest: digest, status: status, assurance: device.level(at: now))
        if assurance >= max(answer.assurance, min(device.assurance, Self.secondFactor)) {
            device.assurance = assurance
            device.raisedAt = nil
        } else if lapses {
            device.raisedAt = device.raisedAt ?? device.loggedInAt
        }
        device.loggedInAt = now
        if assurance >= Self.secondFactor || highest < Self.secondFactor { device.isKnown = true }
        // A thief with many ids must not displace the owner's devices.
        let ranks = devices.map { $0.isKnown ? 1 + min($0.assurance, Self.secondFactor) : 0 }
        if ranks.count == Limits.devices, let weakest = ranks.min().flatMap(ranks.firstIndex) {
            devices.remove(at: weakest)
        }
        devices.append(device)
        return answer
    }

    fileprivate mutating func withdrawLevels(where isConcerned: (UInt64) -> Bool) {
        for index in devices.indices
        where devices[index].assurance >= Self.secondFactor && isConcerned(devices[index].digest) {
            devices[index].raisedAt = .zero
        }
    }

    fileprivate var payload: [UInt8] {
        var writer = ByteWriter(capacity: 5 + subject.count + 16 * devices.count)
        writer.write(RecordKind.devices.rawValue)
        writer.write(application.flags(with: false))
        writer.writeLengthPrefixed(subject)
        writer.writeCount(devices.count)
        for device in devices {
            writer.write(device.digest)
            writer.writeVarint(device.loggedInAt.millisecondsSince1970)
            writer.write(device.assurance)
            writer.write(UInt8(device.isKnown ? 1 : 0) | (device.raisedAt == nil ? 0 : 2))
            if let time = device.raisedAt { writer.writeVarint(time.millisecondsSince1970) }
        }
        return writer.bytes
    }

    init(_ payload: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(payload.dropFirst())
        application = ApplicationID(flags: try reader.readUInt8())
        subject = try reader.readLengthPrefixed(limit: Limits.subjectBytes)
        devices = try reader.readList(limit: Limits.devices, bytesMin: 11) {
            reader throws(DecodeError) in
            var device = try Device(
                digest: reader.readUInt64(),
                loggedInAt: reader.readTime(),
                assurance: reader.readUInt8()
            )
            let flags = try reader.readUInt8()
            guard flags < 4 else { throw .unknownTag(flags) }
            device.isKnown = flags & 1 != 0
            if flags & 2 != 0 { device.raisedAt = try reader.readTime() }
            return device
        }
        try reader.expectEnd()
        guard !devices.isEmpty else { throw .invalid("a subject without devices") }
    }
}

extension StateMachine {
    /// A stored record is always valid.
    func devices(in record: RecordID) -> KnownDevices {
        (try? KnownDevices(records.payload(record))) ?? KnownDevices(subject: [], in: .default)
    }

    func devicesRecord(of subject: ArraySlice<UInt8>, in application: ApplicationID) -> RecordID? {
        let hash = hash(subject, in: application)
        for entry in deviceIndex.candidates(for: hash) where entry.hash == hash {
            if KnownDevices.subject(in: records.payload(entry.record)) == subject {
                return entry.record
            }
        }
        return nil
    }

    /// Adds the answer about its device to a new session.
    mutating func recognizeDevice(_ digest: UInt64, of record: RecordID) -> SessionView {
        let session = SessionView(payload: records.payload(record))
        var tail = session.tail
        tail.device = logIn(digest, of: session)
        // A live session without a device's id shows that the account is not new.
        let isUnexpected =
            tail.device?.status == .first && level.has(.rareEvents)
            && list(session.subject, in: session.application).count > 1
        if tail.device?.status == .new || isUnexpected {
            report(.newDevice, of: session, session.device, session.ip)
            signals.newDevices &+= 1
        }
        let changed = session.with(tail)
        store(changed, in: record)
        return changed
    }

    /// Credits a step-up to the device of the session's first login.
    mutating func raiseDevice(of session: SessionView) {
        if let device = session.loginDevice { _ = logIn(device.digest, of: session) }
    }

    private mutating func logIn(_ digest: UInt64, of session: SessionView) -> LoginDevice {
        let record = devicesRecord(of: session.subject, in: session.application)
        var known =
            record.map { devices(in: $0) }
            ?? KnownDevices(subject: session.subject, in: session.application)
        let lapses = level.has(.deviceTrust)
        let answer = known.logIn(digest, session.assurance, at: time, lapses: lapses) {
            lapses
                ? list(session.subject, in: session.application).filter {
                    $0.handle != session.handle
                } : []
        }
        if let record {
            replaceRecord(record, with: known.payload, deadline: known.deadline)
        } else if !records.isFull {
            insert(known)
        }
        return answer
    }

    /// Makes devices pass the second factor again. `isConcerned` gets the digest of each.
    mutating func withdrawLevels(in record: RecordID?, where isConcerned: (UInt64) -> Bool) {
        guard level.has(.deviceTrust), let record else { return }
        var known = devices(in: record)
        known.withdrawLevels(where: isConcerned)
        replaceRecord(record, with: known.payload, deadline: known.deadline)
    }

    /// For a restore: a backup does not know which devices were lost since.
    package mutating func withdrawAllLevels() {
        for record in 0..<RecordID(records.slots)
        where !records.isFree(record) && records.kind(record) == .devices {
            withdrawLevels(in: record) { _ in true }
        }
    }

    mutating func insert(_ known: KnownDevices) {
        let record = insertRecord(known.payload, deadline: known.deadline)
        deviceIndex.insert(record, hash: hash(known.subject, in: known.application))
    }

    mutating func removeDevices(in record: RecordID) {
        let payload = records.payload(record)
        let hash = hash(KnownDevices.subject(in: payload), in: ApplicationID(ofRecord: payload))
        deviceIndex.remove(record, hash: hash)
        removeRecord(record)
    }
}

extension SessionView {
    /// A session that does not know its device may be on any.
    func mayUse(device digest: UInt64) -> Bool { loginDevice?.digest ?? digest == digest }
}
