// The frames of version 1, which a rolling upgrade from 0.5.0 needs. Delete this file when the
// floor rises.
//
// That release sends its messages in version 1 until it has its peer's hello. They lack the group's
// time. Its hello is two frames of version 1, and it reads no other:
//
//     hello        node:8 | number of groups:2
//     message      a rejected append for group 0 in term 0, which no leader has
//       previous   bits 0...2: highest codec version, 3...7: highest level - 1, 8...61: origin
//       hint       the halves of the incarnation, as term and index
//
// All earlier releases begin in the same way, so a node can name them when it refuses them.

import Bytes
import NIOCore
import RaftCore

extension Frame {
    static let firstVersion: UInt8 = 1
}

extension FrameEncoder {
    mutating func encodeInFirstVersion(
        _ hello: Hello,
        to peer: NodeID,
        into buffer: inout ByteBuffer
    ) {
        begin(.hello, version: Frame.firstVersion)
        scratch.write(hello.node.rawValue)
        scratch.write(hello.groupCount)
        finish(into: &buffer)
        let (bits, level) = (hello.incarnation.rawValue, UInt64(hello.level.rawValue))
        let version = UInt64(CodecVersion(for: hello.level).rawValue)
        let rejection = AppendResponse.rejected(
            previous: LogIndex(hello.origin.number << 8 | (level - 1) << 3 | version),
            hint: LogPosition(term: Term(bits >> 32), index: LogIndex(bits & 0xffff_ffff))
        )
        begin(.message, version: Frame.firstVersion)
        scratch.write(UInt16(0))
        scratch.writeUntimed(
            Message(from: hello.node, to: peer, term: .zero, body: .appendResponse(rejection))
        )
        finish(into: &buffer)
    }
}

extension FrameDecoder {
    /// Decodes a frame after its header. A hello takes its second frame from `rest`, and is `nil`
    /// until that is complete.
    func decodeFirstVersion(_ frame: consuming RawFrame, before rest: inout ByteBuffer)
        throws(DecodeError) -> Frame?
    {
        guard frame.kind == .hello else {
            let (group, message) = try frame.messageOfFirstVersion()
            return .message(group, message)
        }
        let (node, groupCount) = (try frame.body.readUInt64(), try frame.body.readUInt16())
        try frame.body.expectEnd()
        guard var second = try RawFrame(from: &rest) else { return nil }
        let message = try second.messageOfFirstVersion().message
        guard case .appendResponse(.rejected(let previous, let hint)) = message.body,
            message.term == .zero, message.from.rawValue == node,
            (hint.term.rawValue | hint.index.rawValue) >> 32 == 0,
            let incarnation = Incarnation(rawValue: hint.term.rawValue << 32 | hint.index.rawValue)
        else { throw .invalid("the second frame of a hello does not match the first") }
        return .hello(
            Hello(
                cluster: frame.cluster,
                node: NodeID(node),
                groupCount: groupCount,
                level: ClusterLevel(rawValue: UInt8(previous.rawValue >> 3 & 31) + 1),
                incarnation: incarnation,
                origin: DataOrigin(number: previous.rawValue >> 8)
            )
        )
    }
}

extension RawFrame {
    fileprivate mutating func messageOfFirstVersion() throws(DecodeError)
        -> (group: GroupID, message: Message)
    {
        guard version == Frame.firstVersion, kind == .message else {
            throw .unknownTag(kind.rawValue)
        }
        let (group, message) = (GroupID(try body.readUInt16()), try body.readUntimedMessage())
        try body.expectEnd()
        return (group, message)
    }
}

extension Admission.Refusal {
    static let upgradeRemedy = """
        Only a cluster of 0.5.0 that has had its 'holdfast upgrade finalize' is upgraded node by \
        node. Either stop all nodes, and start this release on each; or start this node with the \
        release of the others, and go through 0.5.0 and its 'holdfast upgrade finalize'
        """
}
