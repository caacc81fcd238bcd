// Binds a session to the network, user agent and device key used at login. A mismatch suggests a
// stolen id, but can also be legitimate: phones change networks and browsers are updated. The
// policy decides which properties must match and what happens on a mismatch.

import Bytes
package import Keyspace

/// The properties that a policy compares at each use of a session.
package struct Binding: Equatable, Sendable {
    package enum Action: UInt8, Sendable {
        /// The id is rejected.
        case refuse = 0
        /// The id is rejected, but the holder may log in again to have the session rotated.
        case stepUp = 1
        /// The id is accepted; the reply and the events name the mismatch.
        case warn = 2
    }

    package enum AgentRule: UInt8, Sendable {
        case off = 0
        /// The user agents must match except for version numbers, which change with browser
        /// updates.
        case family = 1
        case exact = 2
    }

    /// Leading bits of an IPv4 address that must match, 0...32. The address is not checked if both
    /// this and `ipv6Bits` are 0. Otherwise it must at least be valid and of the same IP version.
    package var ipv4Bits: UInt8 = 0
    /// The same for IPv6, 0...128.
    package var ipv6Bits: UInt8 = 0
    package var agent = AgentRule.off
    /// How often the holder must prove possession of the device key; `nil` if no key is required.
    package var proofEvery: Milliseconds?
    package var action = Action.refuse

    package init() {}

    var bindsAddress: Bool { ipv4Bits > 0 || ipv6Bits > 0 }

    /// Returns the properties in which the client differs from the session. A required property
    /// that the request omits counts as a mismatch, so that the omission cannot go unnoticed.
    func mismatch(
        of session: SessionView,
        agent known: @autoclosure () -> ArraySlice<UInt8>,
        _ client: ClientInfo,
        at time: MachineTime
    ) -> Mismatch {
        var mismatch = Mismatch()
        if bindsAddress, !isSameNetwork(session.ip, client.ip) { mismatch.insert(.address) }
        switch agent {
        case .off: break
        case .exact: if client.agent != known() { mismatch.insert(.agent) }
        case .family:
            if !Self.isSameFamily(known(), client.agent) { mismatch.insert(.agent) }
        }
        if let proofEnd = proofEnd(of: session), proofEnd <= time { mismatch.insert(.key) }
        return mismatch
    }

    /// Returns when the latest proof of the device key expires; `nil` if no proof is required. For
    /// a session without a key, returns `zero`, so that it always mismatches.
    func proofEnd(of session: SessionView) -> MachineTime? {
        guard let proofEvery else { return nil }
        return session.bindingRecord.key?.provenAt.advanced(by: proofEvery) ?? .zero
    }

    private func isSameNetwork(_ stored: ArraySlice<UInt8>, _ presented: ArraySlice<UInt8>) -> Bool
    {
        guard let stored = NetworkAddress(stored), let presented = NetworkAddress(presented),
            stored.isIPv4 == presented.isIPv4
        else { return false }
        // An IPv4 address is mapped to IPv6 with a prefix of 96 bits.
        return stored.sharesPrefix(
            with: presented,
            bits: stored.isIPv4 ? 96 + Int(ipv4Bits) : Int(ipv6Bits)
        )
    }

    /// Compares two user agents, ignoring version numbers (digits, dots and underscores).
    private static func isSameFamily(_ stored: ArraySlice<UInt8>, _ presented: ArraySlice<UInt8>)
        -> Bool
    {
        var left = stored.startIndex
        var right = presented.startIndex
        while true {
            while left < stored.endIndex, isVersionByte(stored[left]) { left += 1 }
            while right < presented.endIndex, isVersionByte(presented[right]) { right += 1 }
            guard left < stored.endIndex, right < presented.endIndex else { break }
            guard stored[left] == presented[right] else { return false }
            left += 1
            right += 1
        }
        return left == stored.endIndex && right == presented.endIndex
            && presented.isEmpty == stored.isEmpty
    }

    private static func isVersionByte(_ byte: UInt8) -> Bool {
        0x30...0x39 ~= byte || byte == UInt8(ascii: ".") || byte == UInt8(ascii: "_")
    }
}

/// The address and the user agent of a client; empty if the caller does not give them.
package struct ClientInfo: Equatable, Sendable {
    package var ip: ArraySlice<UInt8>
    package var agent: ArraySlice<UInt8>
    /// The label of its place. Each command logs it among the options of its own level.
    package var place: [UInt8]?

    package init(ip: ArraySlice<UInt8> = [], agent: ArraySlice<UInt8> = [], place: [UInt8]? = nil) {
        self.place = place
        self.ip = ip
        self.agent = agent
    }
}

/// The properties that differ between a session and a request.
package struct Mismatch: OptionSet, Hashable, Sendable {
    package let rawValue: UInt8

    package init(rawValue: UInt8) { self.rawValue = rawValue }

    package static let address = Mismatch(rawValue: 1)
    package static let agent = Mismatch(rawValue: 2)
    package static let key = Mismatch(rawValue: 4)

    static let all: Mismatch = [.address, .agent, .key]

    /// The space-separated property names used in replies and events.
    package var names: String {
        let names: [(Mismatch, String)] = [(.address, "ip"), (.agent, "agent"), (.key, "key")]
        return names.filter { contains($0.0) }.map(\.1).joined(separator: " ")
    }
}
