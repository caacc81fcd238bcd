// Bounds the memory of all clients and links, by deciding which clients may send more.
//
//     the memory is    a client with a request    one within a large request    any other
//     plentiful        reads                      reads                         reads
//     short            waits, unless it is small  reads in its turn             reads
//     full             waits                      reads in its turn             waits
//
// Without turns, incomplete requests would keep the memory forever. A turn lasts until the request
// is answered, and a client that stalls in its turn is closed.

struct ProxyMemory {
    enum Verdict { case read, wait, close }

    var clientBytes = 0
    var linkBytes = 0
    /// `since` is the tick from which the proxy has waited for the rest of its request.
    private var turn: (client: UInt64, since: Int)?
    /// It must not get the next turn before the others have asked, which they do at a tick.
    private var lastTurn: (client: UInt64, end: Int)?

    var bytes: Int { clientBytes + linkBytes }
    var hasRoomForLinks: Bool { 2 * linkBytes < ProxyLimits.heldBytesMax }
    var isShort: Bool { bytes > ProxyLimits.heldBytesMax }
    var isFull: Bool { bytes > ProxyLimits.heldBytesMax + ProxyLimits.heldBytesMax / 4 }

    mutating func verdict(on client: UInt64, holding held: Int, hasRequests: Bool, at tick: Int)
        -> Verdict
    {
        guard isShort, isFull || held > ProxyLimits.smallBytes else {
            endTurn(of: client, at: tick)
            return .read
        }
        if turn == nil, held > 0, !hasRequests, lastTurn.map({ $0 == (client, tick) }) != true {
            turn = (client, tick)
        }
        guard let (holder, since) = turn, holder == client else { return .wait }
        if hasRequests { turn = (client, tick) }
        return hasRequests ? .wait : tick - since > ProxyLimits.stallTicks ? .close : .read
    }

    mutating func endTurn(of client: UInt64, at tick: Int) {
        if turn?.client == client { (turn, lastTurn) = (nil, (client, tick)) }
    }
}
