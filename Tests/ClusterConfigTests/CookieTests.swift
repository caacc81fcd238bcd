// The attributes with which the gateway sets a new id.

import Testing

@testable import ClusterConfig

@Suite("The gateway's cookie")
struct CookieTests {
    @Test("keeps its kind, and a lasting one outlasts its session")
    func lifetime() {
        func attributes(_ configured: String, isRemembered: Bool) -> String {
            var gateway = Gateway()
            gateway.configuredAttributes = configured
            return gateway.cookieAttributes(isRemembered: isRemembered, secondsLeft: 500)
        }
        #expect(attributes("Path=/; Secure", isRemembered: false) == "Path=/; Secure")
        #expect(attributes("Path=/", isRemembered: true) == "Path=/; Max-Age=500")
        #expect(attributes("max-age = 9;Path=/", isRemembered: false) == "Path=/; Max-Age=500")
        #expect(attributes("Path=/; Max-Age=900", isRemembered: true) == "Path=/; Max-Age=900")
    }
}
