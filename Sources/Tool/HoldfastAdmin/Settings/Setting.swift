// A policy, application, user or rule, as the file of `holdfast apply` has it. That command and the
// single commands all call `review` before a change, so they refuse and warn alike.

package import Bytes

package protocol Setting: Sendable {
    /// Its kind and name, which identify it.
    var title: String { get }
    /// By their keys in the file; `null` for the default.
    var properties: KeyValuePairs<String, JSON> { get }
    /// Returns the warnings about storing this in place of `old`, beside the `stored` settings.
    /// Throws if the change is probably a mistake, and cannot be undone.
    func review(replacing old: Self?, in stored: Settings) throws(AdminFailure) -> [String]
}

/// The keys whose values are seconds.
private let timeKeys: Set = [
    "idle", "ttl", "touch", "rotate", "refresh", "grace", "remember", "proof",
]

extension Setting {
    /// The properties that are not the default, as YAML.
    var lines: [String] {
        properties.filter { $0.value.encoded != "null" }.map { "\($0): \($1.encoded)" }
    }

    /// Describes the properties that differ from those of `old`, or else from the defaults.
    package func changes(from old: Self?) -> [String] {
        properties.compactMap { key, _ in
            guard let old else { return shown(key).map { "\(key): \($0)" } }
            let texts = [old, self].map { $0.shown(key) ?? "(not set)" }
            return texts[0] == texts[1] ? nil : "\(key): \(texts[0]) -> \(texts[1])"
        }
    }

    func seconds(_ key: String) -> Int64? {
        guard timeKeys.contains(key), case .integer(let count) = value(key) else { return nil }
        return count
    }

    private func value(_ key: String) -> JSON { properties.first { $0.key == key }?.value ?? .null }

    private func shown(_ key: String) -> String? {
        if case .null = value(key) { return nil }
        return seconds(key).map { Duration.seconds($0).words } ?? value(key).encoded
    }

    /// Reviews the times that were written with an `M`. `present` returns a key's seconds in force.
    func reviewMinutes(of keys: Set<String>, present: (String) -> Int64?) throws(AdminFailure)
        -> [String]
    {
        try keys.sorted().map { key throws(AdminFailure) in
            let count = seconds(key) ?? 0
            let reading = "'\(key): \(count / 60)M' means \(count / 60) minutes, not months"
            let advice = "Write \(count / 60)m for minutes, or \(count / 2)d for as many months"
            if let old = present(key), 1..<max(1, old) ~= count {
                throw .refused(
                    "\(reading), and would shorten that time from \(Duration.seconds(old).words); "
                        + "nothing was changed. \(advice)"
                )
            }
            return "\(reading). \(advice)"
        }
    }
}

extension Array where Element: Setting {
    /// The setting of the same name.
    package subscript(other: Element) -> Element? {
        let title = other.title
        return first { $0.title == title }
    }
}
