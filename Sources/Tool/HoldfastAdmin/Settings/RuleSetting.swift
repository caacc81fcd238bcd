// A rule for session keys as a setting.

package import Bytes
package import ClusterStatus
import HoldfastWire
import Keyspace

package struct RuleSetting: Setting {
    package var prefix: String
    var database: Int
    var rememberSeconds: Int
    var exceptSuffix: String
    var marks: UInt64 = 0
    private var preset: SessionKeyPreset?
    /// See `TimeSpan.isAmbiguous`.
    private var isAmbiguous = false

    private static let rememberDefault = Int(SessionKeyRule.rememberDefault.count / 1_000)

    /// The other options replace those of the preset.
    package init(
        prefix: String?,
        preset: SessionKeyPreset?,
        database: Int,
        remember: Seconds? = nil,
        exceptSuffix: String? = nil
    ) {
        (self.prefix, self.database) = (prefix ?? preset?.prefix ?? "", database)
        (rememberSeconds, isAmbiguous) = (
            remember?.count ?? preset?.rememberSeconds ?? Self.rememberDefault,
            remember?.isAmbiguous == true
        )
        self.exceptSuffix = exceptSuffix ?? preset?.lockSuffix ?? ""
        self.preset = preset ?? SessionKeyPreset.recognize(ArraySlice(self.prefix.utf8))?.preset
    }

    /// Returns the rule with those settings of `stored` that the options do not name.
    package func keeping(_ stored: Self?, remember: Bool, exceptSuffix: Bool) -> Self {
        guard let stored else { return self }
        var rule = self
        if remember { rule.rememberSeconds = stored.rememberSeconds }
        if exceptSuffix, !stored.exceptSuffix.isEmpty { rule.exceptSuffix = stored.exceptSuffix }
        return rule
    }

    package init(_ listed: ReplyFields) {
        prefix = String(decoding: listed.bytes("prefix"), as: UTF8.self)
        database = Int(clamping: listed.number("database") ?? 0)
        rememberSeconds = Int(clamping: listed.number("remember") ?? 0)
        exceptSuffix = String(decoding: listed.bytes("except-suffix"), as: UTF8.self)
        marks = listed.number("marks") ?? 0
    }

    package var title: String {
        "\(prefix == "*" ? "built-in rule" : "rule '\(prefix)'") of database \(database)"
    }

    package var properties: KeyValuePairs<String, JSON> {
        [
            "prefix": .text(prefix), "database": .number(database),
            "remember": .number(rememberSeconds),
            "except-suffix": exceptSuffix.isEmpty ? .null : .text(exceptSuffix),
        ]
    }

    /// Web servers usually allow a request 30 seconds or more.
    var forgetsSoon: Bool { 1..<30 ~= rememberSeconds }

    package var subcommand: [String] {
        [
            "SESSION-KEYS", "ADD", prefix, "DB", "\(database)", "REMEMBER", "\(rememberSeconds)",
            "EXCEPT", exceptSuffix,
        ]
    }

    package func review(replacing old: Self?, in stored: Settings) throws(AdminFailure) -> [String]
    {
        var warnings = try reviewMinutes(of: isAmbiguous ? ["remember"] : []) { old?.seconds($0) }
        if forgetsSoon {
            warnings.append("a request that takes over \(rememberSeconds) s can undo a logout")
        }
        if let suffix = old?.exceptSuffix, !suffix.isEmpty, suffix != exceptSuffix {
            warnings.append("keys that end in '\(suffix)' now count as sessions too")
        }
        guard old == nil else { return warnings }
        if database == 0, stored.apps.contains(where: { !$0.databases.isEmpty }) {
            warnings.append(
                "this rule is for the application 'default'. For another, give the real number of "
                    + "its database from 'holdfast apps list', even if its clients select 0"
            )
        }
        return warnings + [preset?.note].compactMap(\.self)
    }
}

extension ReplyFields {
    /// Whether the listed rule is that of recognized and attached keys, and so no setting.
    package var isBuiltIn: Bool { bytes("prefix") == SessionKeyRule.builtInPrefix }
    /// Whether all groups have the listed rule.
    package var isComplete: Bool { isBuiltIn || number("groups") == number("of") }

    package func bytes(_ name: String) -> [UInt8] {
        if case .bulk(let bytes) = self[name] { Array(bytes) } else { [] }
    }
}
