// The policies, applications, users and rules, as the file of `holdfast apply` has them.

import Bytes
import ClusterConfig
import ClusterStatus
import HoldfastAdmin
import HoldfastClient

protocol Setting {
    /// Its kind and name, which identify it.
    var title: String { get }
    /// By their keys in the file; `null` for the default.
    var properties: KeyValuePairs<String, JSON> { get }
}

extension Setting {
    /// The properties that are not the default, as YAML.
    var lines: [String] {
        properties.filter { $0.value.encoded != "null" }.map { "\($0): \($1.encoded)" }
    }

    func changes(from old: Self) -> [String] {
        zip(old.properties, properties).compactMap { old, new in
            let texts = [old.value.encoded, new.value.encoded].map {
                $0 == "null" ? "(not set)" : $0
            }
            return texts[0] == texts[1] ? nil : "\(new.key): \(texts[0]) -> \(texts[1])"
        }
    }

    /// Prints what a command has replaced.
    func reportChanges(from old: Self?) {
        guard let changes = old.map(changes), !changes.isEmpty else { return }
        reportError("changed \(title): \(changes.joined(separator: ", "))")
    }
}

struct PolicySetting: Setting {
    var policy: Policy
    var revision: Int64 = 0

    var title: String { "policy '\(policy.name)'" }

    var properties: KeyValuePairs<String, JSON> {
        func seconds(_ duration: Duration?) -> JSON { .number(duration?.components.seconds) }
        func word(_ text: String, unless usual: String) -> JSON {
            text == usual ? .null : .text(text)
        }
        var (evict, reject) = (JSON.null, JSON.null)
        if case .evict(let count)? = policy.cap { evict = .number(count) }
        if case .reject(let count)? = policy.cap { reject = .number(count) }
        let address = policy.address == .prefix(ipv4: 32, ipv6: 128) ? .exact : policy.address
        return [
            "idle": seconds(policy.idle), "ttl": seconds(policy.lifetime),
            "touch": policy.touchEvery == .zero ? .null : seconds(policy.touchEvery),
            "max-evict": evict, "max-reject": reject,
            "count-own": policy.countsOwnSessions && policy.cap != nil ? .flag(true) : .null,
            "rotate": seconds(policy.rotateAfter), "refresh": seconds(policy.tokenLifetime),
            "grace": seconds(policy.grace), "reuse": word(policy.reuse.rawValue, unless: "report"),
            "remember": policy.remember == .zero ? .null : seconds(policy.remember),
            "ip": word(address.rawValue, unless: "off"),
            "agent": word(policy.agent.rawValue, unless: "off"),
            "proof": seconds(policy.proofEvery),
            "mismatch": word(policy.mismatch.rawValue, unless: "refuse"),
            "places": policy.tracksPlaces ? .flag(true) : .null,
        ]
    }
}

struct AppSetting: Setting {
    var name: String
    var databases: [Int64] = []
    var memoryBytesMax = 0

    var title: String { "application '\(name)'" }

    var properties: KeyValuePairs<String, JSON> {
        [
            "databases": databases.isEmpty ? .null : .list(databases.map(JSON.integer)),
            "max-memory": memoryBytesMax == 0
                ? .null : .text(ByteSize(bytes: memoryBytesMax).exactText),
        ]
    }

    /// Names the databases only if they change, since that needs all nodes.
    func subcommand(replacing old: Self?) -> [String] {
        let list = ["DATABASES", databases.map(String.init).joined(separator: ",")]
        return ["APPS", old == nil ? "ADD" : "SET", name, "MAXMEMORY", "\(memoryBytesMax)"]
            + (databases == old?.databases ?? [] ? [] : list)
    }
}

struct UserSetting: Setting {
    var name: String
    var role: String
    var app: String
    var isEnabled: Bool
    /// `nil` keeps the present one.
    var password: String?

    var title: String { "user '\(name)'" }

    var properties: KeyValuePairs<String, JSON> {
        [
            "role": .text(role), "app": app == "default" ? .null : .text(app),
            "enabled": isEnabled ? .null : .flag(false),
        ]
    }

    func subcommand(verifier: String) -> [String] {
        ["USERS", "ADD", name, role, verifier, "APP", app]
    }
}

struct RuleSetting: Setting {
    var prefix: String
    var database: Int
    var rememberSeconds: Int
    var exceptSuffix: String

    var title: String { "rule '\(prefix)' of database \(database)" }

    var properties: KeyValuePairs<String, JSON> {
        [
            "prefix": .text(prefix), "database": .number(database),
            "remember": .number(rememberSeconds),
            "except-suffix": exceptSuffix.isEmpty ? .null : .text(exceptSuffix),
        ]
    }

    var subcommand: [String] {
        [
            "SESSION-KEYS", "ADD", prefix, "DB", "\(database)", "REMEMBER", "\(rememberSeconds)",
            "EXCEPT", exceptSuffix,
        ]
    }
}

// MARK: From the cluster's lists

extension PolicySetting {
    init(_ listed: ListedPolicy) { self.init(policy: listed.policy, revision: listed.revision) }
}

extension AppSetting {
    init(_ listed: ListedApp) {
        self.init(name: listed.name, memoryBytesMax: listed.number("max-memory"))
        if name != "default" { databases = listed.databases }
    }
}

extension UserSetting {
    init(_ user: Users.Listed) {
        self.init(
            name: user.name,
            role: user.role,
            app: user.application ?? "default",
            isEnabled: user.isEnabled
        )
    }
}

extension RuleSetting {
    init(_ listed: ReplyFields) {
        prefix = String(decoding: listed.bytes("prefix"), as: UTF8.self)
        database = Int(clamping: listed.number("database") ?? 0)
        rememberSeconds = Int(clamping: listed.number("remember") ?? 0)
        exceptSuffix = String(decoding: listed.bytes("except-suffix"), as: UTF8.self)
    }
}
