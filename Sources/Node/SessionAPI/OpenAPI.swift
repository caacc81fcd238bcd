// Writes the OpenAPI document from the table of endpoints. Version 3.0, which more generators of
// clients read than 3.1.

import Bytes
import Commands

package struct OpenAPI {
    private typealias Members = [(key: String, value: JSON)]

    package static let path = "/v1/openapi.json"

    package static func document(release: String) -> String {
        var writer = OpenAPI()
        let paths =
            Endpoint.all.map { ($0.path, writer.operation($0)) }
            + OAuthEndpoint.allCases.map { ($0.rawValue, writer.operation($0)) }
        let document: JSON = [
            "openapi": .text("3.0.3"),
            "info": [
                "title": .text("Holdfast"), "version": .text(release),
                "description": .text(introduction),
            ],
            // The second entry: a cluster without users needs no login.
            "security": [["user": []], [:]],
            "paths": .object(paths.map { ($0, ["post": $1]) }),
            "components": [
                "securitySchemes": ["user": ["type": .text("http"), "scheme": .text("basic")]],
                "schemas": .object(writer.schemas.sorted { $0.key < $1.key }),
            ],
        ]
        return document.encoded
    }

    private static let introduction = """
        Login sessions, for backends; browsers are refused. Times in replies are milliseconds \
        since 1970. An id or token that gives no access is a 404 whose problem has the member \
        'session'. Lengths count bytes of UTF-8.
        """

    private static let digit = "[A-Za-z0-9+/]"

    private var schemas: [String: JSON] = [
        "Base64": [
            "type": .text("object"), "description": .text("Bytes that are not UTF-8."),
            "required": [.text("base64")], "additionalProperties": .flag(false),
            "properties": [
                "base64": [
                    "type": .text("string"),
                    "pattern": .text(
                        "^(?:\(digit){4})*(?:\(digit)[AQgw]==|\(digit){2}[AEIMQUYcgkosw048]=)?$"
                    ),
                ]
            ],
        ]
    ]

    private mutating func operation(_ endpoint: Endpoint) -> JSON {
        let title = endpoint.name.prefix(1).uppercased() + endpoint.name.dropFirst()
        let request = named(
            title + "Request",
            endpoint.members.filter { !$0.name.isEmpty },
            isRequest: true
        )
        let reply =
            switch endpoint.reply {
            case .map(let name, let members): named(name, members)
            case .value(let member), .valueOrNull(let member), .positive(let member, _),
                .entries(let member, _):
                named(title + "Reply", [member])
            }
        let key: JSON = [
            "name": .text("Idempotency-Key"), "in": .text("header"),
            "description": .text(
                "A random text, such as a UUID, that makes the request safe to retry."
            ),
            "schema": ["type": .text("string"), "maxLength": .number(RequestBounds.labelBytesMax)],
        ]
        return [
            "operationId": .text(endpoint.name), "summary": .text(endpoint.summary),
            "tags": [.text("sessions")],
            "parameters": endpoint.keyUse == nil ? [] : [key],
            "requestBody": [
                "required": .flag(true), "content": ["application/json": ["schema": request]],
            ],
            "responses": responses(
                reply,
                links: Self.links(from: endpoint),
                problemType: "application/problem+json"
            ),
        ]
    }

    private mutating func operation(_ endpoint: OAuthEndpoint) -> JSON {
        var form = [Member("token", .text(1...Int.max), "An id or a refresh token.")]
        var reply: [Member] = []
        if endpoint == .introspect {
            form += [
                .optional("ip", .text(nil), "The holder's address."),
                .optional("agent", .text(nil), "The holder's user agent."),
            ]
            reply = [Member("active", .flag, "Whether the token is a valid id.")]
            reply += (["token_type", "sub", "sid", "acr"] + OAuthEndpoint.claims).map {
                .optional($0, .text(nil), "")
            }
            reply += ["exp", "iat", "auth_time"].map {
                .optional($0, .integer(nil), "Seconds since 1970.")
            }
            reply += [
                .optional("amr", .names, ""),
                .optional("sub_bytes", .bytes(nil), "Replaces a 'sub' that is not UTF-8."),
            ]
        }
        let (name, summary) =
            endpoint == .introspect
            ? ("Introspect", "Token introspection (RFC 7662).")
            : ("Revoke", "Token revocation (RFC 7009).")
        let request = named("OAuth\(name)Request", form)
        return [
            "operationId": .text("oauth\(name)"), "summary": .text(summary),
            "tags": [.text("oauth")],
            "requestBody": [
                "required": .flag(true),
                "content": ["application/x-www-form-urlencoded": ["schema": request]],
            ],
            "responses": responses(
                named("OAuth\(name)Reply", reply),
                problemType: "application/json"
            ),
        ]
    }

    /// Returns the operations that take the id or the refresh token that `source` issues.
    private static func links(from source: Endpoint) -> Members {
        guard case .map("NewSession", _) = source.reply else { return [] }
        return Endpoint.all.compactMap { target in
            let member = target.members[0]
            let issued: String
            switch member.kind {
            case .id, .idOrRefreshToken: issued = "id"
            case .refreshToken: issued = "refresh_token"
            default: return nil
            }
            let body = JSON.object([(member.name, .text("$response.body#/" + issued))])
            return (target.name, ["operationId": .text(target.name), "requestBody": body])
        }
    }

    private mutating func responses(_ reply: JSON, links: Members = [], problemType: String) -> JSON
    {
        let content: JSON = ["schema": named("Problem", Member.problem)]
        let success: JSON = [
            "description": .text("Done."), "content": ["application/json": ["schema": reply]],
            "links": .object(links),
        ]
        var responses: Members = [("200", success)]
        for status in Set(Problem.Code.allCases.map(\.status)).sorted() {
            let codes = Problem.Code.allCases.filter { $0.status == status }.map(\.rawValue)
            let body = JSON.object([(problemType, content)])
            let text = JSON.text(codes.joined(separator: ", "))
            responses.append(("\(status)", ["description": text, "content": body]))
        }
        return .object(responses)
    }

    /// Adds the schema of an object, and returns a reference to it.
    private mutating func named(_ name: String, _ members: [Member], isRequest: Bool = false)
        -> JSON
    {
        let schema = object(members, isRequest: isRequest)
        schemas[name] = .object(schema)
        return Self.reference(name)
    }

    private static func reference(_ name: String) -> JSON {
        ["$ref": .text("#/components/schemas/\(name)")]
    }

    /// Replies may get more members in later releases, so only requests forbid others.
    private mutating func object(_ members: [Member], isRequest: Bool) -> Members {
        var properties: Members = []
        for member in members {
            properties.append((member.name, schema(of: member, isRequest: isRequest)))
            guard !isRequest, case .fields = member.kind else { continue }
            let field = [Member("name", .bytes(nil), ""), Member("value", .bytes(nil), "")]
            let others = Member.optional(
                "other_fields",
                .list("Field", field),
                "The fields whose names are not UTF-8."
            )
            properties.append((others.name, schema(of: others, isRequest: false)))
        }
        var schema: Members = [("type", .text("object")), ("properties", .object(properties))]
        let required = members.filter(\.isRequired).map { JSON.text($0.name) }
        if !required.isEmpty { schema.append(("required", .list(required))) }
        if isRequest { schema.append(("additionalProperties", .flag(false))) }
        return schema
    }

    private mutating func schema(of member: Member, isRequest: Bool) -> JSON {
        let null: Members = member.isRequired ? [] : [("nullable", .flag(true))]
        func type(_ name: String) -> Members { [("type", .text(name))] + null }
        func string(_ length: ClosedRange<Int>?) -> Members {
            guard let length else { return type("string") }
            let maximum: Members =
                length.upperBound == .max ? [] : [("maxLength", .number(length.upperBound))]
            return type("string") + [("minLength", .number(length.lowerBound))] + maximum
        }
        func count(_ unit: String, from minimum: Int) -> Members {
            isRequest
                ? [
                    ("min" + unit, .number(minimum)),
                    ("max" + unit, .number(RequestBounds.fieldsMax)),
                ] : []
        }
        let bytes: JSON = ["anyOf": [["type": .text("string")], Self.reference("Base64")]]
        var schema: Members
        switch member.kind {
        case .text(let length): schema = string(length)
        case .id, .refreshToken, .idOrRefreshToken, .key, .word: schema = string(nil)
        case .bytes(let length):
            schema = [("anyOf", [.object(string(length)), Self.reference("Base64")])]
        case .choice(let words):
            schema = type("string") + [("enum", .list(words.map { .text($0) }))]
        case .flag: schema = type("boolean")
        case .integer(let range):
            schema = type("integer") + [("format", .text("int64"))]
            if let range {
                schema += [
                    ("minimum", .number(range.lowerBound)), ("maximum", .number(range.upperBound)),
                ]
            }
        case .fields(let minimum):
            schema =
                type("object") + [("additionalProperties", bytes)]
                + count("Properties", from: minimum)
        case .names: schema = type("array") + [("items", bytes)] + count("Items", from: 1)
        case .countedNames:
            schema = type("array") + [("items", bytes), ("minItems", .number(1))]
            schema.append(("maxItems", .number(RequestBounds.listedFieldsMax)))
        case .handles:
            let handle = self.schema(of: Member("", .handle, ""), isRequest: isRequest)
            schema = type("array") + [("items", handle)]
            schema += [("minItems", .number(1)), ("maxItems", .number(AliveRequest.handlesMax))]
        case .object(let members): schema = object(members, isRequest: isRequest) + null
        case .list(let name, let members):
            schema = type("array") + [("items", named(name, members))]
        }
        if !member.summary.isEmpty { schema.append(("description", .text(member.summary))) }
        return .object(schema)
    }
}
