// Formats the header Date (RFC 9110 5.6.7), at most once a second.

import Glibc
import NodeBasics
import Synchronization

enum HttpDate {
    private static let latest = Mutex((second: Int64.min, text: ""))

    static var now: String {
        let second = WallClock.microseconds() / 1_000_000
        return latest.withLock {
            if $0.second != second { $0 = (second, text(of: second)) }
            return $0.text
        }
    }

    static func text(of second: Int64) -> String {
        var (time, parts) = (time_t(second), tm())
        gmtime_r(&time, &parts)
        // The process never sets a locale, so the names are English.
        var text = [UInt8](repeating: 0, count: 40)
        let count = strftime(&text, text.count, "%a, %d %b %Y %H:%M:%S GMT", &parts)
        return String(decoding: text[..<count], as: UTF8.self)
    }
}
