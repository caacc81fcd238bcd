// The operations of the HTTP API. Each is a POST with a JSON object, so that no token is in a URL.

import Commands

extension Endpoint {
    static let all = life + [alive] + subjects + fields + others

    private static let life = [
        Endpoint(
            "sessions",
            "createSession",
            "create",
            "Logs a user in.",
            [
                .subject, .key(.text),
                .optional(
                    "refresh",
                    .flag,
                    "Whether to issue a short-lived id with a refresh token."
                ),
                Member(
                    "guest_id",
                    as: "FROM",
                    .id,
                    "The id of a session that ends. A subject 'guest:...' passes on its fields."
                ),
                Member(
                    "parent_id",
                    as: "PARENT",
                    .id,
                    "The id of a session with which this one ends."
                ),
                .idle, .ttl,
                .optional("policy", .text(nil), "The name of the session's policy."),
                .ip, .agent, .place,
                Member(
                    "device_id",
                    as: "DEVICE-ID",
                    .bytes(1...RequestBounds.labelBytesMax),
                    "A random id that the device keeps across logins."
                ),
                .optional("device", .label, "A name of the device, for lists."),
                .aal, .amr,
                .optional(
                    "key",
                    .text(nil),
                    Member.publicKey.summary + " Or a DPoP proof, which each refresh then needs."
                ),
                .optional(
                    "challenge",
                    .flag,
                    "Whether to return the challenge with which a browser binds its cookie."
                ),
                .optional(
                    "max",
                    .object([
                        Member(
                            "count",
                            .integer(1...Int64(UInt32.max)),
                            "The subject's maximum of sessions."
                        ),
                        Member(
                            "action",
                            .choice(["reject", "evict"]),
                            "Whether to refuse this login or end the oldest."
                        ),
                    ]),
                    "A limit of the subject's sessions."
                ),
                Member("fields", as: "SET", .fields(minimum: 0), "The first fields."),
            ],
            .newSession
        ),
        Endpoint(
            "sessions/validate",
            "validateSession",
            "validate",
            "Checks the id of a request.",
            [
                .id, .ip, .agent, .place,
                Member(
                    "no_touch",
                    as: "NOTOUCH",
                    .flag,
                    "Whether not to count this as a use, or as a sign of theft."
                ),
                Member("all_fields", as: "GETALL", .flag, "Whether to return all fields."),
                Member("fields", as: "GET", .names, "The fields to return."),
            ],
            .validSession
        ),
        Endpoint(
            "sessions/refresh",
            "refreshSession",
            "refresh",
            "Exchanges a refresh token for a new id and token; with aal or amr, as a new login.",
            [
                Member("refresh_token", .refreshToken, "The token that the holder has presented."),
                .ip, .agent, .place, .aal, .amr,
                .optional(
                    "proof",
                    .object([.publicKey, .signature]),
                    "The device's signature of the refresh token."
                ),
                .optional("jws", .text(nil), "A DPoP proof with the token's nonce."),
            ],
            .newSession
        ),
        Endpoint(
            "sessions/rotate",
            "rotateSession",
            "rotate",
            "Gives a session a new id; with aal, amr, or ip and agent, as a new login.",
            [
                .id, .key(.text),
                .optional(
                    "grace",
                    .integer(0...RequestBounds.graceSecondsMax),
                    "Seconds for which the old id stays valid; default 30, after a login 0."
                ),
                Member(
                    "until_used",
                    as: "GRACE UNTIL-USED",
                    .flag,
                    "Whether the old id stays valid until the new one is used; replaces grace."
                ),
                .aal, .amr, .ip, .agent, .place,
            ],
            .newSession
        ),
        Endpoint(
            "sessions/renew",
            "renewSession",
            "renew",
            "Restarts the timeouts of a session without a refresh token.",
            [.id, .idle, .ttl],
            .map("Session", Member.session)
        ),
        Endpoint(
            "sessions/revoke",
            "revokeSession",
            "revoke",
            "Logs the holder of an id or a refresh token out.",
            [
                Member(
                    "token",
                    .idOrRefreshToken,
                    "The id or refresh token that the holder has presented."
                ), .reason, .by,
            ],
            .ended
        ),
    ]

    private static let subjects = [
        Endpoint(
            "sessions/revoke-handle",
            "revokeHandle",
            "revoke",
            "Ends a session of a list.",
            [
                Member("handle", .handle, "The session's handle."),
                .optional(
                    "subject",
                    Member.subject.kind,
                    "Ends the session only if it is this subject's."
                ),
                .reason, .by, Member("", as: "HANDLE", .word, ""),
            ],
            .ended
        ),
        Endpoint(
            "sessions/revoke-all",
            "revokeAllSessions",
            "revokeall",
            "Ends all sessions of a subject, or those with a field.",
            [
                .subject,
                .optional(
                    "where",
                    .object([
                        Member("name", .label, "The field's name."),
                        Member("value", .bytes(nil), "Its exact value."),
                    ]),
                    "Ends only the sessions with this field, and keeps the trust in their devices."
                ),
                Member(
                    "up_to",
                    as: "UPTO",
                    .object([
                        Member("name", .label, "The field's name."),
                        Member("value", .integer(0...Int64.max), "The largest number that ends."),
                    ]),
                    "Keeps the sessions in which this field is a larger whole number."
                ),
                .optional("except", .handle, "The handle of a session to keep."),
                .reason, .by,
            ],
            .ended
        ),
        Endpoint(
            "sessions/list",
            "listSessions",
            "list",
            "Returns a page of a subject's sessions.",
            [
                .subject, .after,
                .count("Maximum size of the page; default 100."),
                .optional("fields", .countedNames, "The fields to return."),
            ],
            .page
        ),
        Endpoint(
            "sessions/history",
            "readHistory",
            "history",
            "Returns the newest events of a subject.",
            [
                .subject,
                .optional("before", .text(nil), "The cursor of the previous reply."),
                .count("Default 100; at most 1,000 are returned."),
            ],
            .history
        ),
        Endpoint(
            "sessions/forget",
            "forgetSubject",
            "forget",
            "Ends the sessions of a subject, and erases its devices and the texts of its events.",
            [.subject, .by],
            .ended
        ),
    ]

    private static let fields = [
        Endpoint(
            "fields/get",
            "getFields",
            "get",
            "Returns fields of a session.",
            [.id, Member("names", as: nil, .names, "The fields to return; default: all.")],
            .value(Member("fields", .fields(minimum: 0), "The fields that exist."))
        ),
        Endpoint(
            "fields/set",
            "setFields",
            "set",
            "Sets fields of a session, and keeps the others.",
            [
                .id,
                Member(
                    "if_version",
                    as: "IFVERSION",
                    .integer(0...Int64.max),
                    "Sets them only if the session has this version.",
                    fallback: "0"
                ),
                .key(.number), .newFields,
            ],
            .value(.version)
        ),
        Endpoint(
            "fields/unset",
            "unsetFields",
            "unset",
            "Removes fields of a session.",
            [.id, .key(.number), .names],
            .value(Member("removed", .integer(nil), "How many existed."))
        ),
        Endpoint(
            "fields/take",
            "takeField",
            "take",
            "Returns a field and removes it.",
            [.id, .key(.number), Member("name", .bytes(nil), "The field's name.")],
            .valueOrNull(
                Member(
                    "value",
                    as: nil,
                    .bytes(nil),
                    "Null without such a field, or without a valid session."
                )
            )
        ),
        Endpoint(
            "fields/set-all",
            "setFieldsOfSubject",
            "setall",
            "Sets fields in all sessions of a subject.",
            [.subject, .key(.number), .newFields],
            .sessionCount
        ),
        Endpoint(
            "fields/unset-all",
            "unsetFieldsOfSubject",
            "unsetall",
            "Removes fields from all sessions of a subject.",
            [.subject, .key(.number), .names],
            .sessionCount
        ),
    ]

    private static let others = [
        Endpoint(
            "sessions/lock",
            "lockSession",
            "lock",
            "Takes a session's lock.",
            [
                .id,
                Member(
                    "lease_ms",
                    .integer(1...RequestBounds.leaseMillisecondsMax),
                    "Milliseconds after which the lock expires."
                ),
                .key(.ticket),
                .optional(
                    "wait",
                    .flag,
                    "Whether to queue. Repeat the request with the same Idempotency-Key."
                ),
            ],
            .positive(
                .fence,
                else: Problem(.locked, "another caller has the lock, or is ahead in its queue")
            )
        ),
        Endpoint(
            "sessions/unlock",
            "unlockSession",
            "unlock",
            "Releases a session's lock.",
            [.id, .fence],
            .value(Member("released", .flag, "False if the lock had expired."))
        ),
        Endpoint(
            "sessions/challenge",
            "challengeDevice",
            "challenge",
            "Returns a text for the session's device to sign.",
            [.id],
            .value(.challenge)
        ),
        Endpoint(
            "sessions/prove",
            "proveDevice",
            "prove",
            "Presents the device's signature of a challenge.",
            [.id, .challenge, .publicKey, .signature],
            .positive(
                Member("proven", .flag, "Always true."),
                else: Problem(.refused, "the key or the challenge is wrong, or too old")
            )
        ),
        Endpoint(
            "events",
            "readEvents",
            "events *",
            "Returns the events of sessions after a cursor.",
            [
                .after,
                .count("Maximum events of each shard group; default 100."),
            ],
            .events
        ),
    ]
}
