// A time that operators read, such as when a key was created or a backup was taken. Its text is an
// ISO 8601 UTC time to the second, in exactly one form: 2026-11-27T22:40:00Z.

import FoundationEssentials
import Glibc

/// A time in whole seconds, from the beginning of 1970 to the end of 9999.
package struct CreationTime: Hashable, Sendable {
    /// 9999-12-31T23:59:59Z.
    private static let unixSecondsMax: Int64 = 253_402_300_799

    package let unixSeconds: Int64

    /// Returns `nil` outside the years that the text can represent.
    package init?(unixSeconds: Int64) {
        guard (0...Self.unixSecondsMax).contains(unixSeconds) else { return nil }
        self.unixSeconds = unixSeconds
    }

    private init(clamping seconds: Int64) {
        unixSeconds = min(max(seconds, 0), Self.unixSecondsMax)
    }

    /// The current time by this host's clock.
    package static var now: CreationTime { CreationTime(clamping: Int64(time(nil))) }
}

extension CreationTime: Comparable {
    package static func < (earlier: CreationTime, later: CreationTime) -> Bool {
        earlier.unixSeconds < later.unixSeconds
    }
}

extension CreationTime: LosslessStringConvertible {
    /// Returns `nil` unless the text has exactly the form of `description`.
    package init?(_ text: String) {
        guard text.utf8.count == 20, let date = try? Date(text, strategy: .iso8601) else {
            return nil
        }
        self.init(unixSeconds: Int64(date.timeIntervalSince1970))
        // The parser moves February 30 to March.
        guard description == text else { return nil }
    }

    package var description: String {
        Date(timeIntervalSince1970: TimeInterval(unixSeconds)).formatted(.iso8601)
    }
}
