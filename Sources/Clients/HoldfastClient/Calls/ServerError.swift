// Classifies error replies by what the client may do next.
//
// An error with an unknown prefix counts as a refusal, so the client does not retry it.

import HoldfastWire

/// The meaning of an error reply for the retry logic.
enum ServerError: Equatable {
    /// Another node leads the slot.
    case moved(slot: UInt16, leader: NodeAddress)
    /// Nothing was done, for a temporary reason: no leader, or slots are being moved.
    case notDone
    /// Nothing was done, because the server is overloaded.
    case overloaded
    /// The server does not know whether the command was executed.
    case unknown
    /// The command was refused, and a retry would not help.
    case refused(HoldfastError.Refusal, String)

    /// Classifies an error reply. `address` supplies the host if a MOVED reply omits it.
    init(_ text: String, answeredBy address: NodeAddress) {
        let error = ErrorReply(text)
        switch error.code {
        case _ where error.effect == .unknown: self = .unknown
        case "MOVED":
            if let (slot, text) = error.redirect,
                let leader = NodeAddress(moved: text, answeredBy: address)
            {
                self = .moved(slot: slot, leader: leader)
            } else {
                self = .notDone
            }
        case "OVERLOADED", "BUSY": self = .overloaded
        case "UNAVAILABLE", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "ASK":
            self = .notDone
        case _ where error.isTooManyClients: self = .notDone
        case _ where error.isUnknownCommand:
            // The rest of the text contains the arguments, which may include tokens.
            self = .refused(.error, "\(address) does not know the command: is it a Holdfast node?")
        default: self = .refused(HoldfastError.Refusal(rawValue: error.code), error.message)
        }
    }
}
