// Lends links to clients. A link with TLS takes over 100 KiB, and most clients are idle.
//
//     links with a client    an idle client    a client without a link
//     up to half the limit   keeps its link    takes an idle one, or opens one
//     below the limit        returns it        the same
//     at the limit           returns it        waits for its turn
//
// A link that has another client's setup is reset first. A link that stalls, as behind a slow write
// or in an open transaction, stops counting toward the limit, so that it delays no other client.

import Commands
import NIOCore

final class LinkPool {
    /// The links that count toward the limit.
    var lentCount = 0
    /// The most recently used is last.
    private(set) var idle: [Link] = []
    private let limit: Int
    private var waiting = CircularBuffer<ProxyClient>()
    private var waitingIDs: Set<UInt64> = []
    /// The waiting client that is being served.
    private var served: ProxyClient?
    /// How many more stalled links may stop counting in this tick.
    private var exemptionsLeft = 0

    init(limit: Int) { self.limit = limit }

    var wantsIdleLinks: Bool { lentCount > limit / 2 }
    private var canLend: Bool { lentCount < limit || !idle.isEmpty }

    func tick() { exemptionsLeft = ProxyLimits.extraLinksPerTick }

    /// Returns whether a stalled link stops counting.
    func exemptsStalledLink() -> Bool {
        guard !waiting.isEmpty, exemptionsLeft > 0 else { return false }
        exemptionsLeft -= 1
        return true
    }

    /// Returns whether the client may take a link now. If not, it gets a turn later.
    func admits(_ client: ProxyClient) -> Bool {
        if served === client || waiting.isEmpty && canLend { return true }
        if waitingIDs.insert(client.id).inserted { waiting.append(client) }
        return false
    }

    /// Gives turns while there are links.
    func serveWaiting() {
        while served == nil, canLend, let client = waiting.popFirst() {
            waitingIDs.remove(client.id)
            served = client
            client.advance()
            served = nil
        }
    }

    /// Removes an idle link to one of these nodes, if possible with this setup.
    func take(to nodes: [Pulse.Member], with setup: [ByteBuffer]) -> Link? {
        func suits(_ link: Link) -> Bool {
            link.socket != nil && nodes.contains { $0.id == link.node }
        }
        let same = idle.lastIndex { $0.keptSetup == setup && suits($0) }
        if let index = same ?? idle.firstIndex(where: suits) { return idle.remove(at: index) }
        // The new link replaces one to another node.
        if lentCount >= limit, !idle.isEmpty { idle.removeFirst().drop() }
        return nil
    }

    func add(_ link: Link) {
        idle.append(link)
        if idle.count > limit { idle.removeFirst().drop() }
    }

    func dropIdle(where isUseless: (Link) -> Bool) {
        for link in idle where isUseless(link) { link.drop() }
        idle.removeAll { $0.socket == nil }
    }
}
