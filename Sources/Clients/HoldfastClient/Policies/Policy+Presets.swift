// Creates policies from the session limits of NIST and OWASP, and finds the NIST level of a policy.
// The limits are those of NIST SP 800-63B revision 3, sections 4.1.3, 4.2.3 and 4.3.3, and of
// OWASP's Session Management Cheat Sheet, "Session Expiration".
//
// The server does not log every use of a session (see `TouchRule` in StateMachine), so a session
// may outlive its idle timeout by a sixteenth, at most a minute. A policy meets a limit only if its
// idle timeout leaves that margin.

extension Policy {
    /// Session limits from a standard. An idle session expires no later than the stated time.
    public enum Preset: String, CaseIterable, Hashable, Sendable {
        /// NIST AAL1: a new login every 30 days.
        case aal1
        /// NIST AAL2: a new login every 12 hours, and after 30 minutes without use.
        case aal2
        /// NIST AAL3: a new login every 12 hours, and after 15 minutes without use.
        case aal3
        /// OWASP, low-risk applications: a new login every 8 hours, and after 30 minutes without
        /// use; a new token each hour.
        case owaspLow = "owasp-low"
        /// OWASP, high-value applications: a new login every 4 hours, and after 5 minutes without
        /// use; a new token every 15 minutes. Presenting a rotated token after its grace period
        /// ends the session.
        case owaspHigh = "owasp-high"
    }

    /// Creates a policy with the limits of a preset; all else is as in ``init(name:)``.
    public init(name: String, preset: Preset) {
        self.init(name: name)
        switch preset {
        case .aal1: lifetime = .seconds(30 * 86_400)
        case .aal2: (idle, lifetime) = (Self.idle(endingWithin: 1_800), .seconds(43_200))
        case .aal3: (idle, lifetime) = (Self.idle(endingWithin: 900), .seconds(43_200))
        case .owaspLow:
            (idle, lifetime) = (Self.idle(endingWithin: 1_800), .seconds(28_800))
            rotateAfter = .seconds(3_600)
        case .owaspHigh:
            (idle, lifetime) = (Self.idle(endingWithin: 300), .seconds(14_400))
            rotateAfter = .seconds(900)
            reuse = .end
        }
    }

    /// Returns the preset for phones: tokens of 15 minutes with refresh tokens, and a new login
    /// after 90 days without a refresh, or after two years. An old refresh token ends the session.
    public static func mobile(name: String = "mobile") -> Policy {
        var policy = Policy(name: name)
        (policy.idle, policy.lifetime) = (.seconds(90 * 86_400), .seconds(730 * 86_400))
        (policy.tokenLifetime, policy.grace, policy.reuse) = (.seconds(900), .seconds(30), .end)
        return policy
    }

    /// The highest NIST level whose session limits the policy meets, 1 to 3; `nil` for none.
    public var assuranceLevel: Int? {
        guard let lifetime, lifetime <= .seconds(30 * 86_400) else { return nil }
        guard let longestIdleTimeout, lifetime <= .seconds(43_200),
            longestIdleTimeout <= .seconds(1_800)
        else { return 1 }
        return longestIdleTimeout <= .seconds(900) ? 3 : 2
    }

    /// The longest time from a session's last use to its end, rounded up to seconds; `nil` without
    /// an idle timeout.
    package var longestIdleTimeout: Duration? {
        idle.map { idle in
            let (seconds, rest) = (idle + touchInterval(idle: idle)).components
            return .seconds(rest > 0 ? seconds + 1 : seconds)
        }
    }

    package func touchInterval(idle: Duration) -> Duration {
        max(min(idle / 16, .seconds(60)), min(idle / 4, touchEvery ?? .zero))
    }

    /// Returns the longest idle timeout that ends every session within `limit` seconds after its
    /// last use.
    private static func idle(endingWithin limit: Int) -> Duration {
        // Solves idle + min(idle / 16, 60) <= limit for idle.
        .seconds(max(limit - 60, limit * 16 / 17))
    }
}
