// A user as a setting.

package import Bytes
import ClusterStatus

package struct UserSetting: Setting {
    package static let passwordBytesMin = 12

    package var name: String
    package var role: String
    var app: String
    package var isEnabled: Bool
    package var passwordCount: UInt64 = 1
    /// `nil` keeps the present one.
    var password: String?

    package init(name: String, role: String, app: String? = nil, isEnabled: Bool = true) {
        (self.name, self.role, self.app, self.isEnabled) = (name, role, app ?? "default", isEnabled)
    }

    /// `nil` for the default one.
    package var application: String? { app == "default" ? nil : app }

    package var title: String { "user '\(name)'" }

    package var properties: KeyValuePairs<String, JSON> {
        [
            "role": .text(role), "app": .text(application),
            "enabled": isEnabled ? .null : .flag(false),
        ]
    }

    func subcommand(verifier: String) -> [String] {
        ["USERS", "ADD", name, role, verifier, "APP", app]
    }

    package func review(replacing old: Self?, in _: Settings) -> [String] {
        var warnings: [String] = []
        if name.utf8.contains(UInt8(ascii: ":")) {
            warnings.append(
                "the name has a colon, which ends the name in HTTP basic authentication and in "
                    + "URLs: some programs cannot send it"
            )
        }
        if isEnabled, old?.isEnabled == false {
            warnings.append("it was disabled, and can log in again; 'enabled: false' keeps it out")
        }
        return warnings
    }
}

extension UserSetting {
    init?(_ listed: ReplyFields) {
        guard let name = listed.text("name"), let role = listed.text("role") else { return nil }
        let isEnabled = listed.text("state") == "on"
        self.init(name: name, role: role, app: listed.text("app"), isEnabled: isEnabled)
        passwordCount = listed.number("passwords") ?? 1
    }
}
