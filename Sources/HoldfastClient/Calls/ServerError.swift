// Classifies error replies by what the client may do next.
//
// An error with an unknown prefix counts as a refusal, so the client does not retry it.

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
        let codeAndMessage = text.split(separator: " ", maxSplits: 1)
        let code = codeAndMessage.first.map(String.init) ?? ""
        let message = codeAndMessage.count > 1 ? codeAndMessage[1] : ""
        switch code {
        case "MOVED":
            let parts = message.split(separator: " ")
            if parts.count >= 2, let slot = UInt16(parts[0]), slot < 16_384,
                let leader = NodeAddress(moved: parts[1], answeredBy: address)
            {
                self = .moved(slot: slot, leader: leader)
            } else {
                self = .notDone
            }
        case "OVERLOADED", "BUSY": self = .overloaded
        case "TRYAGAIN", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "ASK": self = .notDone
        case "UNAVAILABLE":
            // The server uses this prefix for both cases; only this phrase tells them apart.
            self = message.contains("outcome is unknown") ? .unknown : .notDone
        case "ERR" where message.hasPrefix("max number of clients"): self = .notDone
        case "ERR" where message.hasPrefix("unknown command"):
            // The rest of the text contains the arguments, which may include tokens.
            self = .refused(.error, "\(address) does not know the command: is it a Holdfast node?")
        default: self = .refused(HoldfastError.Refusal(rawValue: code), String(message))
        }
    }
}
