// The prices of the Redis commands. Each row of the table names one of these tariffs. A tariff says
// what a command can produce, besides the work of reading its arguments (`Call.steps`). It may
// assume that the command is refused beyond its own limits, but not that its arguments are valid.

import HoldfastWire

/// The price of a command as a function of its arguments and of the state.
struct Tariff: Sendable {
    let price: @Sendable (inout Forecast, Call) -> Price
    /// Whether the price can have steps.
    private(set) var hasSteps = true

    init(_ price: @escaping @Sendable (inout Forecast, Call) -> Price) { self.price = price }

    /// Returns the tariff of a command that only produces a reply of so many bytes.
    static func reply(_ bytes: @escaping @Sendable (inout Forecast, Call) -> Int) -> Tariff {
        var tariff = Tariff { Price(reply: bytes(&$0, $1)) }
        tariff.hasSteps = false
        return tariff
    }

    static func + (left: Tariff, right: Tariff) -> Tariff {
        Tariff { left.price(&$0, $1) + right.price(&$0, $1) }
    }
}

// MARK: Reads

extension Tariff {
    private static let element = KeyspaceLimits.elementBytes

    /// Returns a number or a word.
    static let lookup = reply { _, _ in 0 }

    /// Returns up to two numbers for each argument.
    static let lookupEach = reply { _, call in 3 * element * call.count }

    /// Returns the string of each key.
    static let values = reply { forecast, call in
        let bytes = call.keyPositions.reduce(0) { $0 + forecast[call.key($1)].value }
        return min(bytes, KeyspaceLimits.replyBytes) + element * (call.count - 1)
    }

    /// Returns the value of each field. One field may be named many times.
    static let fields = reply { forecast, call in
        let longest = min(forecast[call.key(1)].memberBytes, KeyspaceLimits.valueBytes)
        return min(longest * (call.count - 2), KeyspaceLimits.replyBytes) + element * call.count
    }

    /// Visits all members of all keys. Those of several keys are also compared.
    static let members = Tariff { forecast, call in
        var (count, bytes) = (0, 0)
        for position in call.keyPositions {
            let key = forecast[call.key(position)]
            count += key.members
            bytes += key.memberBytes
        }
        count = min(count, KeyspaceLimits.readBytes / element)
        let reply = min(bytes + count * element, KeyspaceLimits.readBytes)
        let steps = count * Steps.record
        return Price(reply: reply, steps: call.count == 2 ? steps : 2 * steps + reply)
    }

    /// Returns members, as many as the second argument says, and maybe each many times.
    static let draws = Tariff { forecast, call in
        let key = forecast[call.key(1)]
        let count = key.members == 0 ? 0 : call.drawCount
        let longest = min(key.memberBytes, KeyspaceLimits.keyBytes + KeyspaceLimits.valueBytes)
        return Price(
            reply: min(count * longest, KeyspaceLimits.replyBytes) + 2 * element * count,
            steps: steps(drawing: count, of: key)
        )
    }

    private static func steps(drawing count: Int, of key: Forecast.Key) -> Int {
        (count + min(key.members, count + Scan.bucketMax)) * Steps.record
    }

    /// Copies the range in the arguments, if it is the smaller part of the key's string.
    static let range = Tariff { forecast, call in
        var bytes = forecast[call.key(1)].value / 2
        if let from = DecimalText.parse(call[2]), let to = DecimalText.parse(call[3]),
            (from < 0) == (to < 0)
        {
            bytes = min(bytes, max(0, Int(to - from))) + 1
        }
        return Price(steps: Steps.replyByte * bytes)
    }

    /// Copies the name or the value of each field, if that is its smaller part.
    static func fieldParts(areDrawn: Bool = false) -> Tariff {
        Tariff { forecast, call in
            let key = forecast[call.key(1)]
            let names = min(key.members, areDrawn ? call.drawCount : .max) * KeyspaceLimits.keyBytes
            let bytes = min(names, key.memberBytes / 2, KeyspaceLimits.replyBytes)
            return Price(steps: Steps.replyByte * bytes)
        }
    }

    /// Returns a page of the database's keys.
    static let keyPage = Tariff { _, call in
        Scan.price(of: call, cursorAt: 1, records: .max, bytes: .max)
    }

    /// Returns a page of a key's members.
    static let memberPage = Tariff { forecast, call in
        let key = forecast[call.key(1)]
        return Scan.price(of: call, cursorAt: 2, records: key.members, bytes: key.memberBytes)
    }

    /// Returns the name of any key.
    static let anyKey = Tariff { _, _ in
        Price(reply: KeyspaceLimits.keyBytes, steps: KeyspaceLimits.scanKeys * Steps.record)
    }
}

// MARK: Writes

extension Tariff {
    /// Changes the expiry of the key, or deletes it.
    static let expiry = Tariff { forecast, call in
        forecast[call.key(1)].hasRemovals = true
        return Price(steps: Forecast.steps(changing: call.key(1)))
    }

    /// Returns the key's string.
    static let oldValue = Tariff { forecast, call in Price(reply: forecast[call.key(1)].value) }

    /// Returns the key's string if an option asks for it.
    static let oldValueIfAsked = Tariff { forecast, call in
        let isAsked = (3..<call.count).contains { call.equals($0, "GET") }
        return isAsked ? oldValue.price(&forecast, call) : Price()
    }

    /// Stores, for each key, the argument at this distance behind it.
    static func store(at distance: Int = 1) -> Tariff {
        Tariff { forecast, call in
            call.keyPositions.reduce(into: Price()) { price, position in
                guard position + distance < call.count else { return }
                price += forecast.store(call[position + distance].count, in: call.key(position))
            }
        }
    }

    /// Stores a copy of the key's string, with the new length that `length` makes of the old one.
    static func rewrite(_ length: @escaping @Sendable (Int, Call) -> Int) -> Tariff {
        Tariff { forecast, call in
            let new = min(length(forecast[call.key(1)].value, call), call.valueBytesMax)
            return forecast.store(new, in: call.key(1)) + Price(steps: (Steps.storedByte - 1) * new)
        }
    }

    /// Stores a sum of integers, in the key or in the field in the second argument.
    static func integerSum(inField: Bool = false, subtracts: Bool = false) -> Tariff {
        sum(inField: inField, longest: Numbers.integerBytes, Price()) { old, operand in
            guard let old = DecimalText.parse(old),
                let operand = operand.map(DecimalText.parse) ?? 1
            else { return nil }
            return String(subtracts ? old &- operand : old &+ operand).utf8.count
        }
    }

    /// Stores and returns a sum of fractions, which may have thousands of digits.
    static func decimalSum(inField: Bool = false) -> Tariff {
        let longest = DecimalNumber.bytesMax
        let price = Price(reply: longest, steps: Steps.storedByte * longest)
        return sum(inField: inField, longest: longest, price) { old, operand in
            // Parsing long numbers twice would take longer than their price says.
            guard let operand, old.count + operand.count < 64, let old = DecimalNumber(old),
                let operand = DecimalNumber(operand)
            else { return nil }
            return try? old.text(adding: operand).count
        }
    }

    /// Computes the sum if it can, so that a counter still counts when the memory is full.
    private static func sum(
        inField: Bool,
        longest: Int,
        _ price: Price,
        length: @escaping @Sendable (ArraySlice<UInt8>, ArraySlice<UInt8>?) -> Int?
    ) -> Tariff {
        Tariff { forecast, call in
            let key = call.key(1)
            let old = forecast.value(of: key, field: inField ? call[2] : nil)
            let operand = call.count > 2 ? call.last : nil
            var new = old.flatMap { length($0, operand) } ?? longest
            if new < longest, forecast[key].hasRemovals {
                new = max(new, length(Numbers.zero, operand) ?? longest)
            }
            return price
                + (inField ? forecast.put([(call[2], new)], in: key) : forecast.store(new, in: key))
        }
    }

    /// Deletes each key.
    static let delete = Tariff { forecast, call in
        call.keyPositions.reduce(into: Price()) { price, position in
            let name = call.key(position)
            price += Price(added: -forecast[name].paid, steps: 2 * Steps.record)
            forecast[name] = Forecast.Key(isChanged: true)
        }
    }

    /// Gives the first key's content to the second. Only a string is copied.
    static let move = Tariff { forecast, call in
        var (source, target) = (forecast[call.key(1)], forecast[call.key(2)])
        target.include(source)
        source.isChanged = true
        // The command may fail, so the memory of either key may be the other's afterwards.
        for (position, var key) in [(1, source), (2, target)] {
            key.paid = 0
            key.record = nil
            forecast[call.key(position)] = key
        }
        return Price(
            added: max(0, call[2].count - call[1].count),
            steps: Forecast.steps(changing: call.key(2)) + Steps.record
                + Steps.storedByte * source.value
        )
    }

    /// Copies the first key into the second.
    static let copy = Tariff { forecast, call in
        copy(forecast[call.key(1)], to: call.key(2), &forecast)
    }

    /// Stores some members of the other keys in the first.
    static let combine = Tariff { forecast, call in
        let all = (2..<call.count).reduce(into: Forecast.Key()) { all, position in
            let key = forecast[call.key(position)]
            all.members += key.members
            all.memberBytes += key.memberBytes
        }
        return copy(all, to: call.key(1), &forecast)
    }

    private static func copy(
        _ source: Forecast.Key,
        to name: DatabaseKey,
        _ forecast: inout Forecast
    ) -> Price {
        var (source, target) = (source, forecast[name])
        source.members = min(source.members, KeyspaceLimits.keysPerCall)
        source.memberBytes = min(source.memberBytes, KeyspaceLimits.valueBytes)
        let members = Forecast.memory(ofMembers: source.members, bytes: source.memberBytes)
        let content = source.members == 0 ? 0 : KeyspaceLimits.collectionOverheadBytes + members
        let added = max(0, Forecast.memory(of: name) + max(source.value, content) - target.paid)
        target.include(source)
        target.paid += added
        target.record = nil
        forecast[name] = target
        return Price(
            added: added,
            steps: Forecast.steps(changing: name) + 4 * Steps.record * source.members
                + Steps.storedByte * max(source.value, source.memberBytes)
        )
    }

    /// Stores the arguments after the key: members, or fields with their values.
    static func put(hasValues: Bool) -> Tariff {
        Tariff { forecast, call in
            forecast.put(call.members(from: 2, hasValues: hasValues), in: call.key(1))
        }
    }

    /// Removes the members in the arguments after the key.
    static let remove = expiry + Tariff { _, call in Price(steps: call.count * Steps.record) }

    /// Removes a member from the first key, and stores it in the second.
    static let moveMember =
        remove + Tariff { forecast, call in forecast.put([(call[3], 0)], in: call.key(2)) }

    /// Removes and returns members. However often a transaction pops, each is returned once.
    static let pop = Tariff { forecast, call in
        var key = forecast[call.key(1)]
        let count = min(call.drawCount, key.members)
        let bytes = min(count * KeyspaceLimits.keyBytes, key.memberBytes - key.popped)
        key.popped += bytes
        forecast[call.key(1)] = key
        let returned = min(bytes, KeyspaceLimits.replyBytes)
        return Price(
            reply: returned + element * count,
            steps: Forecast.steps(changing: call.key(1)) + steps(drawing: count, of: key)
                + count * Steps.record + Steps.requestByte * returned
        )
    }

    /// Stores a string or a part of a collection. An earlier part is in a key of its own.
    static let importPart = Tariff { _, call in
        let key = call.key(1)
        return Price(
            added: Forecast.memory(of: key) + KeyspaceLimits.collectionOverheadBytes
                + Forecast.memory(
                    ofMembers: call.count,
                    bytes: call.byteCount + call.count * ValueLayout.memberHeaderBytes
                ),
            steps: 3 * Forecast.steps(changing: key) + 2 * Steps.record * call.count
                + call.byteCount
        )
    }

    static let importReceipt = Tariff { _, call in
        Price(
            added: Forecast.memory(of: call.key(1)) + ImportReceipt.bytesMax,
            steps: 2 * Forecast.steps(changing: call.key(1))
        )
    }

    /// Drops the indexes of databases, in which an array holds several keys.
    static let flush = Tariff { forecast, _ in
        let keys = forecast.keyspace?.databases.reduce(0) { $0 + $1.index.count } ?? .max
        return Price(steps: min(keys, Price.budget.steps / 128) * 64)
    }
}

extension Call {
    /// The number of members that a random choice takes.
    fileprivate var drawCount: Int {
        let count = count > 2 ? DecimalText.parse(self[2])?.magnitude ?? 0 : 1
        return Int(Swift.min(count, UInt64(KeyspaceLimits.keysPerCall)))
    }

    fileprivate func members(from start: Int, hasValues: Bool)
        -> some Sequence<(name: ArraySlice<UInt8>, length: Int)>
    {
        stride(from: start, to: count - (hasValues ? 1 : 0), by: hasValues ? 2 : 1).lazy.map {
            (self[$0], hasValues ? self[$0 + 1].count : 0)
        }
    }
}
