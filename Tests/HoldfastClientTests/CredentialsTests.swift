// Tests how the client reads and hides a password.

import Testing

@testable import HoldfastClient

@Suite("Credentials")
struct CredentialsTests {
    @Test("a dump of the configuration shows the user and not the password")
    func reflection() {
        var settings = HoldfastClient.Configuration(seeds: [NodeAddress(host: "n", port: 1)])
        settings.credentials = HoldfastClient.Credentials(user: "shop", password: "hunter2")
        var text = ""
        dump(settings, to: &text)
        #expect(text.contains("shop"))
        #expect(!text.contains("hunter2"))
    }
}
