// Implements `holdfast session refresh`. It must never print a token, except the new ones.

import ArgumentParser
import HoldfastClient

struct SessionRefresh: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "refresh",
        abstract: "Exchanges a refresh token for a new id and a new refresh token, and prints them."
    )

    @OptionGroup var options: SessionOptionsGroup

    @OptionGroup var output: NewIDOptions

    @OptionGroup var origin: OriginOptions

    @OptionGroup var login: AssuranceOptions

    @Argument(help: "The refresh token, or - to read it from standard input.")
    var token: String

    @Option(help: "The device's public key, in base64url; with --signature.")
    var key: Base64Argument?

    // It may begin with a hyphen.
    @Option(parsing: .unconditional, help: "The device's signature of the token, in base64url.")
    var signature: Base64Argument?

    func validate() throws {
        guard (key == nil) == (signature == nil) else {
            throw ValidationError("give both --key and --signature")
        }
    }

    func run() async throws {
        guard let token = Session.RefreshToken(rawValue: readSecret(token, named: "refresh token"))
        else {
            throw ValidationError("not a refresh token, which has 81 characters with two dots")
        }
        let proof = key.map {
            Session.DeviceProof(publicKey: $0.bytes, signature: signature?.bytes ?? [])
        }
        try await options.run { client in
            let refresh = try await client.sessions.refresh(
                token,
                from: origin.value,
                assurance: login.aal,
                methods: login.amr,
                proof: proof
            )
            switch refresh {
            case .refreshed(let session): output.show(session, options)
            case .reused: throw InvalidSession("reused")
            case .expired: throw InvalidSession(.expired)
            case .revoked(let revocation): throw InvalidSession(.revoked(revocation))
            case .mismatch(let mismatch): throw InvalidSession(.mismatch(mismatch))
            case .unknown: throw InvalidSession(.unknown)
            }
        }
    }
}
