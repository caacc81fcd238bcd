// Applies a forwarded write at most once, so that the node that forwards it may send it again.
//
// A sender is one event loop of one run of a node, or one run of a proxy. It numbers its writes,
// and sends the lowest number that is still open with each. The group keeps a receipt for each
// write from that number on, and refuses all below it. Proxies are clients, so those of each
// application have a table of their own.
//
// The numbers are replicated. The outcomes are only a cache: they are in no snapshot or digest, and
// a replica that lacks one reports the outcome as unknown. Only a few large ones are kept, but
// the reply to GETEX needs no copy while its key is unchanged.
//
// Safety does not depend on time: a sender is dropped only to make room for a thousand others.

import Bytes
import HoldfastWire
import Keyspace

/// The forwarded writes that a group has applied, and that may arrive again.
struct Receipts: Sendable {
    fileprivate struct Receipt: Sendable {
        var number: UInt64
        var lane: UInt64
        var outcome: Outcome?
        /// The size of `outcome`, if that is large.
        var bytes = 0
        /// That of the key whose value is the reply; otherwise zero.
        var version: UInt64 = 0
    }

    struct Sender: Sendable {
        fileprivate var id: UInt64
        fileprivate var usedAt: MachineTime
        /// Lower numbers are refused.
        fileprivate var floor: UInt64 = 0
        /// Ascending, from `floor` on.
        fileprivate var receipts: [Receipt] = []
    }

    /// That of the proxies; `nil` for the table of the nodes.
    let application: ApplicationID?
    /// Ascending by id.
    private(set) var senders: [Sender] = []
    /// The number of all receipts, and the sum of their `bytes`.
    private var total = (count: 0, bytes: 0)

    init(of application: ApplicationID? = nil) { self.application = application }

    private var limits: ReceiptLimits { application == nil ? .nodes : .proxies }

    /// Returns the position of a sender, and adds it if it is new; `nil` if there is no room.
    fileprivate mutating func position(of id: UInt64, at time: MachineTime) -> Int? {
        var (low, high) = (0, senders.count)
        while low < high {
            let middle = (low + high) / 2
            if senders[middle].id < id { low = middle + 1 } else { high = middle }
        }
        guard low == senders.count || senders[low].id != id else { return low }
        if senders.count == limits.senders,
            let idlest = senders.indices.min(by: { senders[$0].usedAt < senders[$1].usedAt })
        {
            guard time.duration(since: senders[idlest].usedAt) >= limits.idleTime else {
                return nil
            }
            forget(below: .max, of: idlest)
            senders.remove(at: idlest)
            if idlest < low { low -= 1 }
        }
        senders.insert(Sender(id: id, usedAt: time), at: low)
        return low
    }

    /// Returns the outcome of a write that must not run; `nil` if it is new.
    fileprivate mutating func check(
        _ id: ForwardID,
        from sender: Int,
        at time: MachineTime,
        _ level: ClusterLevel
    )
        -> Outcome?
    {
        senders[sender].usedAt = time
        forget(below: id.oldest, of: sender)
        if application != nil, level.has(.keptReceipts) {
            // A sender's oldest write frees the receipts behind it.
            let isFull =
                senders[sender].receipts.count == limits.perSender
                || total.count >= limits.total && id.number > id.oldest
            return senders[sender].outcome(of: id) ?? (isFull ? .refused(.tooManySenders) : nil)
        }
        if senders[sender].receipts.count == limits.perSender { forgetHalf(of: sender) }
        if total.count >= limits.total,
            let fullest = senders.indices.max(by: {
                senders[$0].receipts.count < senders[$1].receipts.count
            })
        {
            forgetHalf(of: fullest)
        }
        return senders[sender].outcome(of: id)
    }

    fileprivate mutating func record(
        _ outcome: Outcome,
        of id: ForwardID,
        from sender: Int,
        version: () -> UInt64
    ) {
        var receipt = Receipt(number: id.number, lane: id.lane)
        let size =
            switch outcome {
            case .reply(let reply): reply.size
            case .value(let value): value?.count ?? 0
            case .handedOver(let fields): fields.byteCount
            case .notRefreshed(.mismatch(let session, _, _)): session.payload.count
            case .notRefreshed(.revoked(let tombstone)): tombstone.payload.count
            default: 0
            }
        if size <= limits.smallOutcomeBytes {
            receipt.outcome = outcome.detached
        } else if size <= Limits.receiptBytes, total.bytes + size <= limits.outcomeBytes {
            receipt.outcome = outcome.detached
            receipt.bytes = size
        } else {
            receipt.version = version()
        }
        total = (total.count + 1, total.bytes + receipt.bytes)
        let before = senders[sender].receipts.lastIndex { $0.number < receipt.number }
        senders[sender].receipts.insert(receipt, at: before.map { $0 + 1 } ?? 0)
    }

    private mutating func forgetHalf(of sender: Int) {
        let middle = senders[sender].receipts.count / 2
        forget(below: senders[sender].receipts[middle].number, of: sender)
    }

    private mutating func forget(below number: UInt64, of sender: Int) {
        guard number > senders[sender].floor else { return }
        senders[sender].floor = number
        var count = 0
        for receipt in senders[sender].receipts {
            guard receipt.number < number else { break }
            count += 1
            total.bytes -= receipt.bytes
        }
        total.count -= count
        senders[sender].receipts.removeFirst(count)
    }

    /// Drops the receipts of idle senders, once in each period: outcomes contain users' data.
    mutating func advance(from old: MachineTime, to time: MachineTime) {
        let period = Limits.receiptLifetime.count
        guard old.millisecondsSince1970 / period != time.millisecondsSince1970 / period else {
            return
        }
        for index in senders.indices {
            guard let last = senders[index].receipts.last,
                time.duration(since: senders[index].usedAt) >= Limits.receiptLifetime
            else { continue }
            forget(below: last.number + 1, of: index)
            senders[index].receipts = []
        }
    }

    func digest(after word: UInt64) -> UInt64 {
        let start = application.map { DigestFunction.mix(word, UInt64($0.number)) } ?? word
        return senders.reduce(start) { word, sender in
            let words = [sender.id, sender.usedAt.millisecondsSince1970, sender.floor]
            return sender.receipts.reduce(words.reduce(word, DigestFunction.mix)) {
                DigestFunction.mix(DigestFunction.mix($0, $1.number), $1.lane)
            }
        }
    }

    /// Reads the next sender of a snapshot.
    mutating func restore(from reader: inout ByteReader) throws(DecodeError) {
        var sender = Sender(id: try reader.readUInt64(), usedAt: try reader.readTime())
        sender.floor = try reader.readVarint()
        guard senders.count < limits.senders, senders.last.map({ $0.id < sender.id }) ?? true
        else { throw .invalid("senders out of order") }
        var next = sender.floor
        for _ in 0..<(try reader.readCount(limit: limits.perSender)) {
            let gap = try reader.readVarint()
            guard gap < .max - next else { throw .invalid("number out of range") }
            sender.receipts.append(Receipt(number: next + gap, lane: try reader.readVarint()))
            next += gap + 1
        }
        total.count += sender.receipts.count
        senders.append(sender)
    }
}

extension Outcome {
    /// The outcome without slices that would keep a much larger record or log entry alive.
    fileprivate var detached: Outcome {
        switch self {
        case .reply(let reply): return .reply(reply.detached)
        case .handedOver(let fields):
            return .handedOver(
                fields.map { SessionField(name: Array($0.name)[...], value: Array($0.value)[...]) }
            )
        case .rotated(var rotated):
            rotated.sealedSecret = Array(rotated.sealedSecret)[...]
            return .rotated(rotated)
        default: return self
        }
    }
}

extension RESPValue {
    /// A string that is longer than any key is most of its record. So are a set's members, and a
    /// map's pairs.
    fileprivate var detached: RESPValue {
        switch self {
        case .bulk(let bytes) where bytes.count <= KeyspaceLimits.keyBytes: .bulk(Array(bytes)[...])
        case .array(let values): .array(values.map(\.detached))
        default: self
        }
    }
}

extension Receipts.Sender {
    fileprivate func outcome(of id: ForwardID) -> Outcome? {
        guard id.number >= floor else { return .refused(.forgotten) }
        var isOvertaken = false
        for receipt in receipts.reversed() {
            guard receipt.number >= id.number else { break }
            guard receipt.number > id.number else { return receipt.outcome ?? .refused(.forgotten) }
            if receipt.lane == id.lane { isOvertaken = true }
        }
        if isOvertaken { return .refused(.overtaken) }
        guard let earlier = id.predecessor, earlier >= floor else { return nil }
        return receipts.last { $0.number <= earlier }?.number == earlier ? nil : .refused(.early)
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.writeVarint(usedAt.millisecondsSince1970)
        writer.writeVarint(floor)
        writer.writeCount(receipts.count)
        var next = floor
        for receipt in receipts {
            writer.writeVarint(receipt.number - next)
            writer.writeVarint(receipt.lane)
            next = receipt.number + 1
        }
    }
}

extension StateMachine {
    mutating func apply(_ command: Command, as id: ForwardID) -> Outcome {
        let table = receiptTable(of: id.application)
        guard let sender = receipts[table].position(of: id.sender, at: time) else {
            return .refused(.tooManySenders)
        }
        if let outcome = receipts[table].check(id, from: sender, at: time, level) {
            guard case .refused(.forgotten) = outcome,
                let (version, reply) = keyspace.loaded(by: command),
                receipts[table].senders[sender].receipts.contains(where: {
                    $0.number == id.number && $0.version == version
                })
            else { return outcome }
            return .reply(reply)
        }
        let outcome = apply(command)
        // The script's next run has the same id.
        if case .refused(.keysChanged) = outcome { return outcome }
        receipts[table].record(outcome, of: id, from: sender) {
            keyspace.loaded(by: command)?.version ?? 0
        }
        return outcome
    }

    /// Returns the position of a table in `receipts`, and adds it if it is new.
    mutating func receiptTable(of application: ApplicationID?) -> Int {
        guard let application else { return 0 }
        let next = receipts.firstIndex { $0.application?.index ?? -1 >= application.index }
        if let next, receipts[next].application == application { return next }
        receipts.insert(Receipts(of: application), at: next ?? receipts.count)
        return next ?? receipts.count - 1
    }
}

extension Keyspace {
    /// Returns the reply that a GETEX would get now, alone or after the read of its mark, with the
    /// version of its key.
    fileprivate func loaded(by command: Command) -> (version: UInt64, reply: RESPValue)? {
        let calls = command.calls
        guard let load = calls.last, load.command.flags.contains(.loadsSession),
            calls.dropLast().allSatisfy({ $0.command.name == "key.mark" && $0.key == load.key }),
            let record = load.key.flatMap(find), let value = value(of: record)
        else { return nil }
        let replies = calls.dropLast().map { read($0, now: time) } + [.bulk(value)]
        let version = ValueLayout.version(of: records.payload(record))
        return (version, command.transaction == nil ? replies[0] : .array(replies))
    }
}

extension Command {
    /// Whether the command may have a `ForwardID`. Operators' commands are safe to repeat anyway.
    package var takesForwardID: Bool {
        switch self {
        case .call, .transaction, .script, .create, .renew, .revoke, .revokeAll, .setFields,
            .unsetFields, .takeField,
            .rotate, .refresh, .handOver, .adopt, .changeSubject, .lock, .unlock, .challenge,
            .prove, .bind, .forget, .limited, .patch:
            true
        case .touch, .firstUse, .misuse, .setPolicy, .endPolicy, .user, .oldCall, .time, .attest,
            .raiseLevel, .keepTogether, .audited, .report, .forwarded, .sessionKeys, .trim, .visit,
            .applications, .endApplication, .used:
            false
        }
    }
}

extension ByteReader {
    mutating func readForwardedCommand(isExtended: Bool) throws(DecodeError) -> Command {
        var id = try ForwardID(from: &self)
        if isExtended { try id.readExtension(from: &self) }
        return .forwarded(try readWrappedCommand(except: .forwarded), id)
    }

    /// Reads a client's command after a wrapper with this tag.
    mutating func readWrappedCommand(except wrapper: CommandTag) throws(DecodeError) -> Command {
        // Check the tag before decoding, or commands could be nested without limit.
        var lookahead = self
        let tag = try lookahead.readUInt8()
        guard tag < CommandTag.time.rawValue, tag != wrapper.rawValue else {
            throw .unknownTag(tag)
        }
        let command = try Command(from: &self)
        // Logs have these from the moment at which their level rose to 4.
        if wrapper == .limited, case .oldCall = command { return command }
        guard command.takesForwardID else { throw .unknownTag(tag) }
        return command
    }
}
