// Refuses the repeat of a proxy's script or transaction through the log. The first attempt may have
// run, or may still arrive; the client would then run the program a second time. An empty script
// under the same number either finds the first outcome, or takes its place.

import HoldfastWire
import Keyspace
import StateMachine

enum LoggedRefusal: UInt8 {
    case noScript = 1
    /// The repeat has another connection, so a watched key may have changed unnoticed.
    case lostWatch = 2

    var action: Action {
        let reply = self == .noScript ? "-\(ErrorReply.noScript.text)\r\n" : "_\r\n"
        return .write(.script(Transaction(), reply: ArraySlice(reply.utf8))) { outcome in
            switch outcome {
            case .value(let logged?):
                RESPValue(parsing: logged).map { .array([$0]) } ?? Outcome.refused(.forgotten).reply
            case .reply(let reply): .array([reply])
            default: outcome.reply
            }
        }
    }
}
