// The ids of the keys that a node has in memory, as INFO reports them: `active=B,all=A/B`.

package import Sealing

package struct HeldKeys: Hashable, Sendable {
    /// Oldest first.
    package var all: [KeyID]
    package var active: KeyID

    package init(all: [KeyID], active: KeyID) {
        self.all = all
        self.active = active
    }

    package init(_ ring: KeyRing) { self.init(all: ring.ids.map(\.id), active: ring.active) }

    /// The keys that were added before the active one.
    package var older: [KeyID] { Array(all.prefix { $0 != active }) }
    /// The keys that were added after the active one.
    package var newer: [KeyID] { Array(all.drop { $0 != active }.dropFirst()) }
}

extension HeldKeys: InfoValue {
    var infoText: String { "active=\(active),all=\(all.map(\.description).joined(by: "/"))" }

    init?(infoText: Substring) {
        let fields = InfoReply.fields(infoText)
        let all = (fields["all"] ?? "").split(separator: "/").compactMap { KeyID(String($0)) }
        guard let active = KeyID(String(fields["active"] ?? "")), all.contains(active) else {
            return nil
        }
        self.init(all: all, active: active)
    }
}
