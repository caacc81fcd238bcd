// The operation `sessions/alive`. JSON has no errors among the values of a list, so each entry is
// an object with a status.

import Commands
import HoldfastWire

extension Endpoint {
    static let alive = Endpoint(
        "sessions/alive",
        "checkSessionsAlive",
        "alive",
        "Returns whether the sessions of open sockets still live. It authenticates nobody.",
        [
            .optional(
                "touch",
                .flag,
                "Whether to restart their idle timeouts. Needs the role app."
            ),
            Member("handles", .handles, "The handles, from validations or from earlier replies."),
        ],
        .entries(
            Member("sessions", .list("Liveness", liveness), "One for each handle, in their order."),
            livenessObject
        ),
        restricted: ("TOUCH", AliveRequest.touchAccess)
    )

    private static let liveness = [
        Member(
            "status",
            .choice(["alive", "ended", "unavailable"]),
            "If unavailable, the session may well live: ask again."
        ),
        .optional("handle", .text(nil), "If alive: the current handle, for the next request."),
        .optional("logged_in_at", .integer(nil), "If alive: the latest login."),
        .optional("code", .text(nil), "If unavailable: the code, as in a problem."),
        .optional("detail", .text(nil), "If unavailable: the cause, for people."),
    ]

    private static func livenessObject(_ entry: RESPValue) -> RESPValue {
        switch entry {
        case .map(let pairs): return .map([RESPPair("status", .text("alive"))] + pairs)
        case .null: return .map([.init("status", .text("ended"))])
        default:
            let error = entry.asError ?? .unknown("a node sent an unexpected reply")
            let problem = Problem(error, isRepeatable: true)
            return .map([
                .init("status", .text("unavailable")), .init("code", .text(problem.code.rawValue)),
                .init("detail", .text(problem.detail)),
            ])
        }
    }
}
