// The prices of the commands on lists. A forecast knows only a list's size, so it assumes as many
// elements as fit.

extension Tariff {
    /// Visits each element.
    static let listWalk = Tariff { forecast, call in
        Price(steps: forecast[call.key(1)].elementsMax * 2 * Steps.reference)
    }

    /// Returns a copy of each element.
    static let listElements =
        listWalk
        + Tariff { forecast, call in
            let key = forecast[call.key(1)]
            return Price(
                reply: key.value + key.elementsMax * KeyspaceLimits.elementBytes,
                steps: Steps.replyByte * key.value
            )
        }

    /// Stores a shorter copy of the list, or deletes it.
    static let listRemoval =
        listWalk + expiry
        + Tariff { forecast, call in
            Price(steps: Steps.storedByte * forecast[call.key(1)].value)
        }

    /// Stores a copy of the list with the arguments from this position on.
    static func listGrowth(from start: Int) -> Tariff {
        rewrite { old, call in old + ListValue.byteCount(of: call[start...]) } + listWalk
    }
}

extension Forecast.Key {
    fileprivate var elementsMax: Int {
        min(value / ListValue.lengthBytes, KeyspaceLimits.listElements)
    }
}
