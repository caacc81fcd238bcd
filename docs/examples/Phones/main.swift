// A backend for phones. docs/guides/phones.md explains it; backend.py is the Python version.
//
//     swift run phones-example                                  # on http://127.0.0.1:8080
//
// The environment can name another cluster, as for the example in ../Devices.
// It accepts the password "demo" and the code "123456": put your own checks in their place.

import Configuration
import HTTPTypes
import HoldfastClient
import HoldfastHummingbird
import Hummingbird
import Logging

typealias Context = HoldfastContext<String>

/// The body of any request; each route needs some of the members.
struct Body: Decodable {
    var user: String?
    var password: String?
    var newPassword: String?
    var device: String?
    var deviceId: String?
    var refreshToken: String?
    var code: String?
    var handle: String?
}

struct Tokens: ResponseEncodable {
    var accessToken: String
    var refreshToken: String?

    init(_ session: Session) {
        (accessToken, refreshToken) = (session.token.rawValue, session.refreshToken?.rawValue)
    }
}

/// The members of `Tokens`, and those that OAuth libraries and HoldfastTokens read.
struct Login: ResponseEncodable {
    var session: Session

    func encode(to encoder: any Encoder) throws {
        try Tokens(session).encode(to: encoder)
        try HoldfastTokenResponse(session, at: session.state.createdAt).encode(to: encoder)
    }
}

struct Device: ResponseEncodable {
    var handle: String
    var device: String
    var isThisOne: Bool
}

/// Stands in for your database of password hashes.
actor Passwords {
    private var changed: [String: String] = [:]

    func accepts(_ password: String?, of user: String) -> Bool {
        password == changed[user, default: "demo"]
    }

    /// Also accepts a repeated change, whose logout may have failed.
    func replace(_ old: String?, with new: String, of user: String) -> Bool {
        guard accepts(old, of: user) || accepts(new, of: user) else { return false }
        changed[user] = new
        return true
    }
}

let passwords = Passwords()
let localNodes = ["127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"]
let settings = ConfigReader(providers: [
    EnvironmentVariablesProvider(),
    InMemoryProvider(values: ["holdfast.nodes": .init(.stringArray(localNodes), isSecret: false)]),
])
let client = HoldfastClient(
    configuration: try .init(reader: settings.scoped(to: "holdfast")),
    logger: Logger(label: "holdfast")
)

var sessions = HoldfastSessionMiddleware<Context>.Configuration()
sessions.acceptsBearerTokens = true
sessions.origin = { request, _ in
    // Only the reverse proxy can connect, and it writes the last entry. Others may be forged.
    let forwarded = request.headers[HTTPField.Name("X-Forwarded-For")!] ?? "127.0.0.1"
    let address = forwarded.split(whereSeparator: { $0 == "," || $0 == " " }).last
    return Origin(ip: address.map { String($0) }, agent: request.headers[.userAgent])
}
let router = Router(context: Context.self)
router.add(middleware: HoldfastSessionMiddleware(client: client, configuration: sessions))

// With a code, this is a step-up. The phone ends its previous session once it has the new pair.
router.post("login") { request, context in
    let body = try await request.decode(as: Body.self, context: context)
    guard let user = body.user, await passwords.accepts(body.password, of: user),
        [nil, "123456"].contains(body.code)
    else { throw HTTPError(.unauthorized) }
    var options = SessionOptions()
    (options.policy, options.device) = ("mobile", body.device)
    options.deviceID = body.deviceId == "" ? nil : body.deviceId
    (options.assurance, options.methods) = body.code == nil ? (1, "pwd") : (2, "pwd otp")
    options.keyProof = request.headers[HTTPField.Name("DPoP")!]
    do {
        let session = try await context.session.logInDevice(as: user, options)
        // Again: a change of the password may have ended all sessions before this one existed.
        guard await passwords.accepts(body.password, of: user) else {
            // If this fails, the session expires unused: its tokens are never sent.
            _ = try? await client.sessions.revoke(session.state.handle, reason: "old password")
            throw HTTPError(.unauthorized)
        }
        return Login(session: session)
    } catch let error as HoldfastError where error.refusal == .error {
        throw HTTPError(.badRequest, message: error.message)
    }
}

router.get("me") { _, context in ["user": try context.session.require().state.subject] }

router.post("refresh") { request, context in
    let body = try await request.decode(as: Body.self, context: context)
    return Tokens(try await context.session.refresh(body.refreshToken ?? ""))
}

router.post("step-up") { request, context in
    let body = try await request.decode(as: Body.self, context: context)
    // The code is checked for the user of the id, so the token must be of the same session.
    let handle = try context.session.require().state.handle
    guard let token = body.refreshToken, token.hasPrefix(handle.rawValue), body.code == "123456"
    else {
        throw HTTPError(.forbidden)
    }
    return Tokens(try await context.session.refresh(token, assurance: 2, methods: "pwd otp"))
}

router.group().add(middleware: HoldfastUserMiddleware(assurance: 2))
    .get("payments") { _, context in ["user": try context.requireUser()] }

router.get("devices") { _, context in
    let own = try context.session.require().state.handle
    return try await context.session.devices().map {
        Device(handle: $0.handle.rawValue, device: $0.device, isThisOne: $0.handle == own)
    }
}

router.post("logout") { request, context in
    let body = try await request.decode(as: Body.self, context: context)
    try await context.session.logOut(refreshToken: body.refreshToken ?? "")
    return HTTPResponse.Status.noContent
}

router.post("logout-device") { request, context in
    let body = try await request.decode(as: Body.self, context: context)
    guard let handle = SessionHandle(rawValue: body.handle ?? "") else {
        throw HTTPError(.badRequest)
    }
    try await context.session.logOut(device: handle)
    return HTTPResponse.Status.noContent
}

router.post("logout-everywhere") { _, context in
    try await context.session.logOutEverywhere()
    return HTTPResponse.Status.noContent
}

router.post("password") { request, context in
    let body = try await request.decode(as: Body.self, context: context)
    let user = try context.session.require().state.subject
    guard let new = body.newPassword, !new.isEmpty else { throw HTTPError(.badRequest) }
    // Store first, then log out: the second check of a login depends on this order.
    guard await passwords.replace(body.password, with: new, of: user) else {
        throw HTTPError(.forbidden)
    }
    try await context.session.logOutEverywhere()
    return HTTPResponse.Status.noContent
}

let port = settings.int(forKey: "port", default: 8080)
var application = Application(
    router: router,
    configuration: .init(address: .hostname("127.0.0.1", port: port))
)
application.addServices(client)
try await application.runService()
