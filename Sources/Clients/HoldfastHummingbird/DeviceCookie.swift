// The long-lived cookie by which a login recognizes a browser. It gives no access.

enum DeviceCookie {
    /// The longest time for which browsers keep a cookie. Each login restarts it.
    static let lifetimeSeconds = 400 * 86_400

    private static let digits = Array("0123456789abcdef".utf8)
    private static let length = 32

    /// Returns `presented` if it is a device id, and else a new one: a browser must not avoid the
    /// answer `new` by sending no cookie or an invalid one.
    static func deviceID(from presented: String) -> String {
        if presented.utf8.count == length, presented.utf8.allSatisfy({ digits.contains($0) }) {
            return presented
        }
        let random = String(UInt128.random(in: .min ... .max), radix: 16)
        return String(repeating: "0", count: length - random.count) + random
    }
}
