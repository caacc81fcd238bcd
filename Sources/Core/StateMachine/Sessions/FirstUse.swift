// Records that a new id has reached its holder, so that what it replaces can end: the previous
// token of a refresh, the previous id of a rotation, or a device's earlier session.

package import Bytes
import Keyspace

/// The first validation of an id. It names the id, because a repeated refresh may have replaced
/// that between the validation and this entry.
package struct FirstUse: Equatable, Sendable {
    package var handle: SessionHandle
    package var id: ShortDigest

    package init(_ request: ValidateSession) {
        (handle, id) = (request.handle, ShortDigest(request.digest))
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(handle)
        writer.write(id)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        (handle, id) = (try reader.readHandle(), try reader.readShortDigest())
    }
}

extension StateMachine {
    mutating func apply(_ uses: [FirstUse]) -> Outcome {
        for use in uses {
            guard let record = usableSession(of: use.handle) else { continue }
            let session = SessionView(payload: records.payload(record))
            guard session.isUnused || session.tokens?.isUsed == false,
                ShortDigest(session.digest) == use.id
            else {
                continue
            }
            beginGrace(before: session)
            var tail = session.tail
            (tail.isUnused, tail.rivals) = (false, settleRivals(of: session))
            tail.tokens?.isUsed = true
            if let tokens = tail.tokens, tokens.isForBrowser {
                let graceEndsAt = time.advanced(by: policy(of: session).refreshGrace)
                tail.tokens?.previousIDEndsAt = min(tokens.previousIDEndsAt, graceEndsAt)
            }
            tail.earlierLogin = nil
            store(session.with(tail), in: record)
            touch(record, at: time)
        }
        return .ok
    }
}
