// Writes requests to a channel, and passes each reply, or the end of the channel, to their sender.

import HoldfastTLS
package import HoldfastWire
package import NIOCore

package final class RequestHandler: ChannelInboundHandler {
    package typealias InboundIn = ByteBuffer
    package typealias Receiver = (Result<RESPValue, ProbeError>) -> Void

    private var parser = ReplyParser()
    private var context: ChannelHandlerContext?
    private var receiver: Receiver?
    /// Why the connection ended. That may be before the first request.
    private var failure: ProbeError?

    package init() {}

    /// Sends encoded requests. `receiver` gets all replies until the next call, and then at most
    /// one failure.
    package func send(_ requests: ByteBuffer, to receiver: @escaping Receiver) {
        if let failure { return receiver(.failure(failure)) }
        self.receiver = receiver
        context?.writeAndFlush(NIOAny(requests), promise: nil)
    }

    func send(_ batch: [[[UInt8]]], _ promise: EventLoopPromise<[RESPValue]>) {
        var (requests, replies) = (ByteBuffer(), [RESPValue]())
        for command in batch { RequestEncoder.encode(command, into: &requests) }
        send(requests) { result in
            switch result {
            case .failure(let error): promise.fail(error)
            case .success(let reply):
                guard replies.count < batch.count else { return }
                replies.append(reply)
                if replies.count == batch.count || reply == RESPConnection.oversized {
                    promise.succeed(replies)
                }
            }
        }
    }

    package func close() { end(ProbeError("the connection closed before the reply")) }

    package func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if !context.channel.isActive { close() }
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        parser.feed(&bytes)
        do {
            while let reply = try parser.next() { receiver?(.success(reply)) }
        } catch {
            if error == .tooLarge { receiver?(.success(RESPConnection.oversized)) }
            end(ProbeError("sent a reply that is not valid RESP: is it the right port?"))
        }
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard let problem = TLSProblem(error, in: context.pipeline.syncOperations) else {
            return close()
        }
        end(ProbeError(problem.description, cause: problem.isAboutCertificate ? .distrust : nil))
    }

    package func channelInactive(context: ChannelHandlerContext) { close() }

    private func end(_ error: ProbeError) {
        guard failure == nil else { return }
        failure = error
        context.take()?.close(promise: nil)
        receiver.take()?(.failure(error))
    }
}
