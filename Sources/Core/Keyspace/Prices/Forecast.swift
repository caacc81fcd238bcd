// Prices commands before they run. A write cannot be undone, so the price of a later command in a
// transaction must hold whatever the earlier ones do, and whether or not they fail.
//
// Without a keyspace the forecast assumes the worst: each key is as large as it can be, and none of
// its memory is paid for. That needs no lookup, and settles nearly every request.

/// Upper bounds of the keys that some commands use, after those commands.
package struct Forecast: Sendable {
    struct Key {
        /// The length of its string or list.
        var value = 0
        var members = 0
        /// The total length of its members' records.
        var memberBytes = 0
        /// The part of `memberBytes` that SPOP may have returned.
        var popped = 0
        /// The memory that it may take without adding to the price.
        var paid = 0
        /// Its record before the commands; `nil` once its memory has gone to another key.
        var record: RecordID?
        var isChanged = false
        /// Whether the key, or any of its members, may be gone.
        var hasRemovals = false

        fileprivate static let largest = Key(
            value: KeyspaceLimits.valueBytes,
            members: KeyspaceLimits.members,
            memberBytes: 1 << 40,
            isChanged: true
        )

        /// Makes this a bound of another key's content too.
        mutating func include(_ other: Key) {
            value = max(value, other.value)
            members = max(members, other.members)
            memberBytes = max(memberBytes, other.memberBytes)
            popped = 0
            isChanged = true
        }
    }

    /// Keeps the forecast small: even an absent keyspace would take long to copy.
    private final class State: Sendable {
        let keyspace: Keyspace

        init(_ keyspace: Keyspace) { self.keyspace = keyspace }
    }

    private let state: State?
    var keyspace: Keyspace? { state?.keyspace }
    /// Both grow a little at a time. A large dictionary takes 100 ms for that.
    private var changed = PagedArray<(name: DatabaseKey, key: Key)>()
    /// `nil` until the first change.
    private var changedIndex: HashIndex?
    /// Whether another command follows, which needs to know the changes.
    private let remembers: Bool

    @inline(__always)
    fileprivate init(_ keyspace: Keyspace?, remembers: Bool) {
        state = keyspace.map(State.init)
        self.remembers = remembers && state != nil
    }

    package static func worstPrice(of call: Call) -> Price {
        var forecast = Forecast(nil, remembers: false)
        return forecast.price(of: call)
    }

    /// Returns the price of a command in a state, or in the worst one.
    package static func price(of call: Call, in keyspace: Keyspace?) -> Price {
        var forecast = Forecast(keyspace, remembers: false)
        return forecast.price(of: call)
    }

    /// Returns the prices of a whole transaction in a state, or in the worst one.
    package static func price(of transaction: Transaction, in keyspace: Keyspace?) -> Quote {
        var quote = Quote(transaction, in: keyspace)
        quote.advance(weight: .max)
        return quote
    }

    fileprivate mutating func price(of call: Call) -> Price {
        call.command.tariff.price(&self, call)
            + Price(reply: KeyspaceLimits.elementBytes, steps: call.steps)
    }

    subscript(key: DatabaseKey) -> Key {
        get {
            guard let keyspace = state?.keyspace else { return .largest }
            if changed.count > 0, let known = position(of: key, hash: keyspace.hash(key.name)) {
                return changed[known].key
            }
            guard let record = keyspace.find(key) else { return Key() }
            var found = Key(paid: Self.memory(of: key), record: record)
            if keyspace.records.kind(record).hasValue {
                found.value = keyspace.value(of: record)?.count ?? 0
                found.paid += found.value
            } else {
                found.members = keyspace.memberCount(of: record)
                found.memberBytes = keyspace.members[record].bytes
                found.paid += KeyspaceLimits.collectionOverheadBytes
                // The members of a large one are freed too late to pay for anything else.
                if found.members <= KeyspaceLimits.refundedMembers {
                    found.paid += Self.memory(ofMembers: found.members, bytes: found.memberBytes)
                }
            }
            return found
        }
        set {
            guard remembers, let hash = keyspace?.hash(key.name) else { return }
            if let known = position(of: key, hash: hash) { return changed[known].key = newValue }
            if changedIndex == nil { changedIndex = HashIndex() }
            changedIndex?.insert(RecordID(changed.count), hash: hash)
            changed.append((key, newValue))
        }
    }

    private func position(of key: DatabaseKey, hash: UInt32) -> Int? {
        changedIndex?.candidates(for: hash).first {
            $0.hash == hash && changed[Int($0.record)].name == key
        }.map { Int($0.record) }
    }

    /// The memory of a key without its content.
    static func memory(of key: DatabaseKey) -> Int {
        KeyspaceLimits.recordOverheadBytes + ValueLayout.headerBytesMax + key.name.count
    }

    static func memory(ofMembers count: Int, bytes: Int) -> Int {
        count * KeyspaceLimits.recordOverheadBytes + bytes
    }

    /// The work of changing a key: an expired record and one of another type may go first.
    static func steps(changing key: DatabaseKey) -> Int { 3 * Steps.record + key.name.count }

    /// Returns the price of storing a string of at most this length.
    mutating func store(_ length: Int, in name: DatabaseKey) -> Price {
        var key = self[name]
        let added = max(0, Self.memory(of: name) + length - key.paid)
        key.paid += added
        key.value = max(key.value, length)
        key.isChanged = true
        self[name] = key
        return Price(added: added, steps: Self.steps(changing: name) + length)
    }

    /// Returns the price of storing members, whose values have at most the given lengths.
    mutating func put(
        _ members: some Sequence<(name: ArraySlice<UInt8>, length: Int)>,
        in name: DatabaseKey
    ) -> Price {
        var key = self[name]
        var price = Price(
            added: max(
                0,
                Self.memory(of: name) + KeyspaceLimits.collectionOverheadBytes - key.paid
            ),
            steps: Self.steps(changing: name)
        )
        for (member, length) in members {
            let bytes = ValueLayout.memberHeaderBytes + member.count + length
            let old = keyspace?.member(member, of: key.record).flatMap {
                keyspace?.records.payload($0).count
            }
            let growth = max(0, bytes - (old ?? 0))
            price.added += Self.memory(ofMembers: old == nil ? 1 : 0, bytes: growth)
            price.steps += 2 * Steps.record + bytes
            key.members += old == nil ? 1 : 0
            // SPOP may have returned the old one.
            key.memberBytes += bytes
        }
        key.paid += price.added
        key.isChanged = true
        self[name] = key
        return price
    }

    /// Returns a string, or a field of a hash, if it exists and no earlier command has changed it.
    func value(of name: DatabaseKey, field: ArraySlice<UInt8>? = nil) -> ArraySlice<UInt8>? {
        let key = self[name]
        guard let keyspace, !key.isChanged else { return nil }
        return keyspace.value(of: field.map { keyspace.member($0, of: key.record) } ?? key.record)
    }
}

/// The prices of a transaction's writes and of its reads, which can be found a part at a time.
package struct Quote: Sendable {
    /// `added` is the highest that the state is above its start, after any of the commands.
    package private(set) var writes: Price
    package private(set) var reads = Price()
    private var added = 0
    private var forecast: Forecast
    private var rest: ArraySlice<Call>

    package init(_ transaction: Transaction, in keyspace: Keyspace?) {
        writes = Price(steps: transaction.guardSteps)
        forecast = Forecast(keyspace, remembers: true)

        rest = transaction.calls[...]
    }

    package var steps: Int { writes.steps + reads.steps }

    /// Whether further commands cannot change the decision to run the transaction.
    package var isSettled: Bool { rest.isEmpty || !writes.fits(.budget) }

    /// Adds the next commands, until they have this `pricingWeight`.
    package mutating func advance(weight: Int) {
        var count = 0
        while count < weight, let call = rest.popFirst() {
            count += call.pricingWeight
            let price = forecast.price(of: call)
            guard call.command.isWrite else {
                reads += price
                continue
            }
            added += price.added
            writes += Price(
                added: max(0, added - writes.added),
                reply: price.reply,
                steps: price.steps
            )
        }
    }
}

extension Call {
    /// The work of finding its price, in short arguments: a long name is hashed several times.
    package var pricingWeight: Int { count + byteCount / 128 }
}
