// A user as a setting.

package import Bytes

package struct UserSetting: Setting {
    package static let passwordBytesMin = 12

    var name: String
    var role: String
    var app: String
    var isEnabled: Bool
    /// `nil` keeps the present one.
    var password: String?

    package init(name: String, role: String, app: String? = nil, isEnabled: Bool = true) {
        (self.name, self.role, self.app, self.isEnabled) = (name, role, app ?? "default", isEnabled)
    }

    package var title: String { "user '\(name)'" }

    package var properties: KeyValuePairs<String, JSON> {
        [
            "role": .text(role), "app": app == "default" ? .null : .text(app),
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
    init(_ user: Users.Listed) {
        self.init(
            name: user.name,
            role: user.role,
            app: user.application,
            isEnabled: user.isEnabled
        )
    }
}
