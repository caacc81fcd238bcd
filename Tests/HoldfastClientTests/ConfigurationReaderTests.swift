// Tests reading the client's settings. The in-memory provider has typed values, as JSON does; the
// environment has only text.

import Configuration
import NIOCore
import NIOPosix
import Testing

@testable import HoldfastClient

@Suite("Reading settings")
struct ConfigurationReaderTests {
    /// Reads typed values. Adds a valid `nodes` unless `values` has that key.
    private func settings(
        _ values: [AbsoluteConfigKey: ConfigValue]
    ) throws(HoldfastError) -> HoldfastClient.Configuration {
        var values = values
        if values["nodes"] == nil {
            values["nodes"] = ConfigValue(.stringArray(["n:1"]), isSecret: false)
        }
        let reader = ConfigReader(provider: InMemoryProvider(values: values))
        return try HoldfastClient.Configuration(reader: reader)
    }

    @Test("settings are read, and missing ones get defaults")
    func defaults() throws {
        let found = try settings([
            "nodes": .init(.stringArray(["10.0.0.1:7101", "[::1]:7102"]), isSecret: false),
            "deadline": 2.5, "connectionsPerNode": 4,
        ])
        #expect(found.seeds.map(\.host) == ["10.0.0.1", "::1"])
        #expect(found.deadline == .milliseconds(2_500))
        #expect(found.connectionsPerNode == 4)
        #expect(found.connectTimeout == .seconds(1))
        #expect(found.tls == nil)
        #expect(found.credentials?.user == nil)
    }

    @Test("settings are read from the environment")
    func environment() throws {
        let provider = EnvironmentVariablesProvider(environmentVariables: [
            "HOLDFAST_NODES": "a:1,b:2", "HOLDFAST_DEADLINE": "5", "HOLDFAST_TLS": "TRUE",
            "HOLDFAST_CONNECTIONS_PER_NODE": "4", "HOLDFAST_USER": "web",
            "HOLDFAST_PASSWORD": "1234",
        ])
        let reader = ConfigReader(provider: provider).scoped(to: "holdfast")
        let found = try HoldfastClient.Configuration(reader: reader)
        #expect(found.seeds.map(\.host) == ["a", "b"])
        #expect(found.deadline == .seconds(5))
        #expect(found.connectionsPerNode == 4)
        #expect(found.tls == HoldfastClient.TLS.system)
        #expect(found.credentials?.user == "web")
    }

    @Test(
        "'tls' is a Boolean or its text, and overrides the default that an authority sets",
        arguments: [(true, true), ("True", true), (false, false), ("false", false)]
            as [(ConfigValue, Bool)]
    )
    func encryption(value: ConfigValue, isOn: Bool) throws {
        let system: HoldfastClient.TLS? = isOn ? HoldfastClient.TLS.system : nil
        let alone = try settings(["tls": value])
        #expect(alone.tls == system)
        let file: HoldfastClient.TLS? = isOn ? HoldfastClient.TLS.authority(file: "ca.pem") : nil
        let withAuthority = try settings(["tls": value, "certificateAuthority": "ca.pem"])
        #expect(withAuthority.tls == file)
    }

    @Test("an authority turns TLS on")
    func authority() throws {
        let found = try settings(["certificateAuthority": "ca.pem"])
        #expect(found.tls == HoldfastClient.TLS.authority(file: "ca.pem"))
    }

    @Test("a whole number is accepted as an integer or as a floating-point number")
    func wholeNumbers() throws {
        let found = try settings(["deadline": 5, "connectionsPerNode": 4.0])
        #expect(found.deadline == .seconds(5))
        #expect(found.connectionsPerNode == 4)
    }

    /// The first release reads neither key, so an application may use them for something else.
    @Test("a password without a user is ignored")
    func passwordWithoutUser() throws {
        let found = try settings(["password": "secret", "passwordFile": "password.txt"])
        #expect(found.credentials?.user == nil)
    }

    @Test("a user without a password is ignored, such as the shell's USER")
    func userWithoutPassword() throws {
        let provider = EnvironmentVariablesProvider(environmentVariables: [
            "NODES": "a:1", "USER": "ann",
        ])
        let found = try HoldfastClient.Configuration(reader: ConfigReader(provider: provider))
        #expect(found.credentials?.user == nil)
        let numeric = try settings(["user": 17])
        #expect(numeric.credentials?.user == nil)
    }

    @Test("empty variables count as unset, and the marks and line ends of a file are removed")
    func untidyVariables() async throws {
        let found = try settings([
            "user": "web\r", "password": "\u{feff}pw\r\n", "passwordFile": "",
        ])
        let loop = MultiThreadedEventLoopGroup.singleton.any()
        let hello = try await found.credentials?.helloCommand(on: loop).get()
        #expect(hello == ["HELLO", "3", "AUTH", "web", "pw"])
        #expect(try settings(["user": "", "password": "pw"]).credentials?.user == nil)
    }

    @Test(
        "an invalid value is an error that names the setting",
        arguments: [
            ("nodes", ConfigValue(.stringArray(["nowhere"]), isSecret: false)), ("nodes", 1),
            ("deadline", 0.0), ("deadline", -1.0), ("deadline", -1), ("deadline", 1e300),
            ("deadline", "2s"), ("deadline", true),
            ("deadline", ConfigValue(.intArray([5]), isSecret: false)),
            ("connectionsPerNode", "many"), ("connectionsPerNode", 65),
            ("connectionsPerNode", 1.5), ("connectionsPerNode", 1e300),
            ("tls", "maybe"), ("tls", 1),
            ("tls", ConfigValue(.boolArray([true]), isSecret: false)),
            ("certificateAuthority", true),
            ("certificateAuthority", ConfigValue(.stringArray(["ca.pem"]), isSecret: false)),
            ("user", 17), ("password", 1234), ("passwordFile", true),
        ] as [(AbsoluteConfigKey, ConfigValue)]
    )
    func invalidValues(key: AbsoluteConfigKey, value: ConfigValue) {
        var values: [AbsoluteConfigKey: ConfigValue] = ["user": "web", "password": "secret"]
        values[key] = value
        let error = #expect(throws: HoldfastError.self) { _ = try settings(values) }
        #expect(error?.code == .invalidArgument)
        let message = error?.message ?? ""
        #expect(message.contains(key.description))
    }

    @Test("an empty list of nodes is an error")
    func noNodes() {
        let empty = ConfigValue(.stringArray([]), isSecret: false)
        let error = #expect(throws: HoldfastError.self) { _ = try settings(["nodes": empty]) }
        #expect(error?.code == .invalidArgument)
    }
}
