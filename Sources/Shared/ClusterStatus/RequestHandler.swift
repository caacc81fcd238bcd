// Sends one command on a connection to a node, and completes a promise with its reply.

import HoldfastWire
import NIOCore
import Transport

/// A command and the promise of its reply.
struct Request: Sendable {
    let arguments: [String]
    let reply: EventLoopPromise<RESPValue>

    init(_ arguments: [String], _ reply: EventLoopPromise<RESPValue>) {
        self.arguments = arguments
        self.reply = reply
    }
}

/// Sends one command at a time, and logs in if the node requires it.
final class RequestHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = Request
    typealias OutboundOut = ByteBuffer

    private let encryption: Encryption
    private var request: Request?
    private var parser = ReplyParser()
    private var step = Login.Step.sent
    /// Whether the reply to the HELLO that marks a node's probe is still to come.
    private var awaitsHello: Bool

    /// Creates a handler. If `isProbeOfNode`, the connection must carry only one command.
    init(_ encryption: Encryption, isProbeOfNode: Bool = false) {
        self.encryption = encryption
        awaitsHello = isProbeOfNode
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let request = unwrapOutboundIn(data)
        self.request = request
        // Reset the login state for each request, in case the node requires a new login.
        step = .sent
        if awaitsHello {
            // Sent with the command, to save a round trip. The mark counts even if HELLO fails.
            let hello = encode(["HELLO", "2", "SETNAME", NodeNames.probe], context)
            context.write(wrapOutboundOut(hello), promise: nil)
        }
        context.write(wrapOutboundOut(encode(request.arguments, context)), promise: promise)
    }

    private func encode(_ arguments: [String], _ context: ChannelHandlerContext) -> ByteBuffer {
        var buffer = context.channel.allocator.buffer(capacity: 128)
        RequestEncoder.encode(arguments.map { Array($0.utf8) }, into: &buffer)
        return buffer
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        parser.feed(&bytes)
        do throws(ReplyError) {
            if awaitsHello {
                guard try parser.next() != nil else { return }
                awaitsHello = false
            }
            guard let value = try parser.next(), let request else { return }
            guard let next = encryption.login.next(after: value, to: request.arguments, &step)
            else {
                self.request = nil
                return request.reply.succeed(value)
            }
            context.writeAndFlush(wrapOutboundOut(encode(next, context)), promise: nil)
        } catch {
            let problem =
                error == .tooLarge
                ? "sent a reply that is too large"
                : "sent a reply that is not valid RESP: is it the cluster port of holdfastd?"
            request?.reply.fail(ProbeError(problem))
            context.close(promise: nil)
        }
    }

    func channelInactive(context: ChannelHandlerContext) {
        // This has no effect if the promise is already completed.
        request?.reply.fail(ProbeError.closed)
        context.fireChannelInactive()
    }
}
