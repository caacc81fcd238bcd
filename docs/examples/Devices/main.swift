// A small application: log in, see your devices, log out here or everywhere.
//
//     scripts/quickstart                                        # a cluster
//     swift run devices-example                                 # this, on http://127.0.0.1:8080
//
// Another cluster by the environment, with TLS and a user of it:
//
//     HOLDFAST_NODES=10.0.0.1:7101,10.0.0.2:7101
//     HOLDFAST_TLS=true HOLDFAST_CERTIFICATE_AUTHORITY=ca.pem
//     HOLDFAST_USER=web HOLDFAST_PASSWORD_FILE=/run/secrets/holdfast
//
// It believes everybody who they say they are: put your own check of passwords into `logIn`.

import Configuration
import HTTPTypes
import HoldfastClient
import HoldfastHummingbird
import Hummingbird
import Logging

typealias Context = HoldfastContext<String>

struct Login: Codable {
    var user: String
    var device: String?
    var deviceId: String?
}

struct Device: ResponseCodable {
    var handle: String
    var device: String
    var agent: String
    var isThisOne: Bool
}

let quickstart = ["127.0.0.1:7101", "127.0.0.1:7102", "127.0.0.1:7103"]
let settings = ConfigReader(providers: [
    EnvironmentVariablesProvider(),
    InMemoryProvider(values: [
        "holdfast.nodes": .init(.stringArray(quickstart), isSecret: false)
    ]),
])
let client = HoldfastClient(
    configuration: try .init(reader: settings.scoped(to: "holdfast")),
    logger: Logger(label: "holdfast")
)

var cookies = HoldfastSessionMiddleware<Context>.Configuration()
// On a real host there is TLS, and these two lines go.
cookies.isSecure = false
cookies.cookieName = "session"
cookies.origin = { request, _ in
    // Only the reverse proxy can connect, and it writes the last entry. Others may be forged.
    let forwarded = request.headers[HTTPField.Name("X-Forwarded-For")!] ?? "127.0.0.1"
    let address = forwarded.split(whereSeparator: { $0 == "," || $0 == " " }).last
    return Origin(ip: address.map { String($0) }, agent: request.headers[.userAgent])
}

let router = Router(context: Context.self)
router.add(middleware: HoldfastSessionMiddleware(client: client, configuration: cookies))

router.post("login") { request, context in
    let login = try await request.decode(as: Login.self, context: context)
    var options = SessionOptions()
    options.device = login.device
    options.deviceID = login.deviceId == "" ? nil : login.deviceId
    try await context.session.logIn(as: login.user, options)
    return HTTPResponse.Status.noContent
}

router.get("devices") { _, context in
    let own = try context.session.require().state.handle
    return try await context.session.devices().map { session in
        Device(
            handle: session.handle.rawValue,
            device: session.device,
            agent: session.agent,
            isThisOne: session.handle == own
        )
    }
}

router.post("logout") { _, context in
    try await context.session.logOut()
    return HTTPResponse.Status.noContent
}

router.post("logout-everywhere") { _, context in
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
