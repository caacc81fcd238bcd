// Describes the replies of the HTTP API, for its OpenAPI document. The commands decide what they
// contain; a test compares the two.

extension Endpoint.Reply {
    static let newSession = map(
        "NewSession",
        [Member("id", .text(nil), "The secret for the holder's requests.")] + Member.session + [
            .optional(
                "refresh_token",
                .text(nil),
                "The secret that gets the next id; each use replaces it."
            ),
            .idExpiresAt,
            .optional("issued_at", .integer(nil), "After a refresh: when the pair was issued."),
            .optional(
                "expires_in",
                .integer(nil),
                "After a refresh: the seconds that the id lasts."
            ),
            .optional("device_status", .text(nil), "With device_id: first, known or new."),
            .optional("device_aal", .integer(nil), "The highest level of its earlier logins."),
            .optional("challenge", .text(nil), "For the header Secure-Session-Registration."),
            .optional(
                "guest",
                .text(nil),
                "With guest_id: adopted, too-large, expired, revoked or unknown."
            ),
        ]
    )

    static let validSession = map(
        "ValidSession",
        [Member("status", .choice(["valid"]), "Any other status is a problem.")] + Member.session
            + Member.login + [
                .idExpiresAt,
                .optional("rotate", .flag, "Present if the holder should get a new id."),
                .mismatch,
                .optional("places", .text(nil), "Since the latest login: moved or two-places."),
                .optional(
                    "valid_until",
                    .integer(nil),
                    "The end of a rotated id's grace period, or of the device's proof."
                ),
                .optional("fields", .fields(minimum: 0), "The requested fields that exist."),
            ]
    )

    static let page = map(
        "SessionPage",
        [
            .optional("cursor", .text(nil), "Continues the list; null at its end."),
            Member(
                "sessions",
                .list(
                    "ListedSession",
                    Member.session.filter { $0.name != "subject" } + Member.login + [
                        .time("last_used_at", "The last use that was recorded."),
                        .label("ip", "The address at the login."),
                        .label("agent", "The user agent at the login."),
                        .label("device", "The name of the device."),
                        Member("policy", .text(nil), "Empty for the policy 'default'."),
                        .optional("last_ip", .bytes(nil), "With places: the latest one's address."),
                        .optional("last_place", .bytes(nil), "With places: its label."),
                        .optional("places", .text(nil), "Since the login: moved or two-places."),
                        .optional("attached", .integer(nil), "1 for the key of a middleware."),
                        .optional("parent", .text(nil), "The handle of the session's parent."),
                        .optional(
                            "fields",
                            .fields(minimum: 0),
                            "The requested fields that exist."
                        ),
                    ]
                ),
                "Oldest first."
            ),
        ]
    )

    static let events = map(
        "EventPage",
        [
            Member("cursor", .text(nil), "Continues after these events."),
            Member(
                "lost",
                .integer(nil),
                "The number of shard groups in which events were missed."
            ),
            Member("events", eventList, "In order for each subject."),
        ]
    )

    static let history = map(
        "History",
        [
            Member("events", eventList, "Newest first."),
            .optional("cursor", .text(nil), "Present if there may be older events."),
            .optional("since", .integer(nil), "Present if events before this time were dropped."),
        ]
    )

    private static let eventList = Member.Kind.list(
        "Event",
        [
            Member("id", .text(nil), "Identifies the event together with the handle."),
            Member("kind", .text(nil), "Such as created or revoked."),
            .time("at", "When it happened."),
            .handle, .label("subject", "Empty if no longer known."),
            .label("reason", "Depends on the kind."),
            .label("by", "Who ended the session."),
            .label("ip", "The holder's address."),
            .optional("successor", .text(nil), "The handle that replaces this one."),
            .optional("summary", .text(nil), "For a theft: the incident in one sentence."),
            .optional("other_ip", .bytes(nil), "For a theft: the address with the newer token."),
            .optional("device", .bytes(nil), "For a theft: the name of the session's device."),
            .optional("outcome", .text(nil), "For a theft: ended or reported."),
        ]
    )

    static let ended = value(
        Member("ended", .integer(nil), "How many sessions this request has ended.")
    )
    static let sessionCount = value(
        Member("sessions", .integer(nil), "How many sessions the subject has.")
    )
}

extension Member {
    static let version = Member(
        "version",
        .integer(nil),
        "Increases with each change of the fields."
    )

    static let session = [
        handle, label("subject", "The user."), version, time("created_at", "The first login."),
        optional(
            "idle_expires_at",
            .integer(nil),
            "The end without further use; null without an idle timeout."
        ),
        time("expires_at", "The end by the absolute timeout."),
    ]

    static let problem = [
        Member("type", .text(nil), "The code as a URI."),
        Member("title", .text(nil), "The code in words."),
        Member("status", .integer(nil), "The HTTP status."),
        Member("detail", .text(nil), "The cause, for people."),
        Member(
            "code",
            .text(nil),
            "One of: " + Problem.Code.allCases.map(\.rawValue).joined(separator: ", ") + "."
        ),
        Member(
            "retry",
            .choice(Problem.Retry.allCases.map(\.rawValue)),
            "Whether sending the request again is safe, could take effect twice, or cannot help."
        ),
        optional(
            "session",
            .object([
                Member(
                    "status",
                    .text(nil),
                    "expired, revoked, reused, mismatch, unknown or not-valid."
                ),
                optional("refresh", .flag, "Present if only the id has expired."), mismatch,
                optional("action", .text(nil), "For a mismatch: refuse or step-up."),
                optional("subject", .bytes(nil), "For a step-up."),
                optional("handle", .text(nil), "For a step-up."),
                optional("revoked_at", .integer(nil), "When the session was ended."),
                optional("reason", .bytes(nil), "Why it was ended."),
                optional("by", .bytes(nil), "Who ended it."),
            ]),
            "Present only if the holder's id or token is at fault."
        ),
    ]

    fileprivate static let login = [
        time("issued_at", "When the current id was issued."),
        time("logged_in_at", "The latest login."),
        Member("aal", .integer(nil), "The level of the latest login; 0 if none was given."),
        optional("amr", .bytes(nil), "The methods of the latest login that named any."),
    ]
    fileprivate static let handle = Member(
        "handle",
        .text(nil),
        "Names the session, and gives no access."
    )
    fileprivate static let idExpiresAt = optional(
        "id_expires_at",
        .integer(nil),
        "With a refresh token: when the id ends."
    )
    fileprivate static let mismatch = optional(
        "mismatch",
        .text(nil),
        "What differs from the session's binding: ip, agent, key."
    )

    fileprivate static func time(_ name: String, _ summary: String) -> Member {
        Member(name, .integer(nil), summary)
    }
    fileprivate static func label(_ name: String, _ summary: String) -> Member {
        Member(name, .bytes(nil), summary)
    }
}
