// The border between this module and the sockets of `holdfast proxy`, or the simulator.
//
//     client -> `ProxyClient` -> `Link` -> a node's standalone port
//               when is a request     |
//               sent, and again?      `NodeRanking` <- `PulseLink`, one to each node
//                     |
//               `OthersSide` -> `Link` -> the `OldRedis`, for what the `Router` finds no session
//
// The module must never read a clock, draw a random number except from its secrets, or depend on
// the order of a dictionary. A host must not call back from within a call to it.

package import Commands
package import NIOCore

package protocol ProxyHost: AnyObject {
    /// A monotonic clock that goes on while the process is paused.
    var milliseconds: UInt64 { get }
    /// Whether the next tick comes too soon to notice the end of a connection before it.
    var isTickNear: Bool { get }
    /// Opens a connection, including TLS. The host keeps `delegate` until that is closed.
    func connect(to node: Pulse.Member, for delegate: any SocketDelegate) -> any ProxySocket
    func report(_ message: String)
}

package protocol ProxySocket: AnyObject {
    /// Whether the peer has taken most of what was sent.
    var isWritable: Bool { get }
    var isReading: Bool { get set }
    func write(_ bytes: ByteBuffer)
    func flush()
    /// Closes the sending side after the written bytes.
    func closeOutput()
    /// Closes after the written bytes. The delegate gets no further call.
    func close()
    /// Does the same at once, and discards the bytes that the kernel has not delivered.
    func reset()
}

package protocol SocketDelegate: AnyObject {
    /// The connection to a node is ready for `write`.
    func opened()
    func received(_ bytes: inout ByteBuffer)
    func becameWritable()
    /// A client has closed its sending side, or both.
    func inputEnded()
    func closed(because reason: String)
}

extension SocketDelegate {
    package func opened() {}
    package func becameWritable() {}
    package func inputEnded() { closed(because: "the connection was closed") }
}
