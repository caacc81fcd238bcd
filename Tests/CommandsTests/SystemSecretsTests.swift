// Tests that a new id's secret can be decrypted only with the old id.

import Commands
import Crypto
import HoldfastWire
import Secrets
import Testing

@Suite("Secrets of sessions")
struct SecretsTests {
    private var secrets = SystemSecrets()

    @Test(
        "a secret encrypted for an old id is decrypted with that id, and shows neither"
    )
    mutating func opens() throws {
        let old = secrets.mint(slot: 5)
        let new = secrets.mint(slot: 5)
        let sealed = secrets.seal(new, for: old)
        #expect(sealed.count == 75)
        #expect(secrets.open(sealed, of: new.handle, for: old) == new)
        let sealedText = String(decoding: sealed, as: UTF8.self)
        #expect(!sealedText.contains(String(decoding: new.secret.prefix(8), as: UTF8.self)))
        #expect(secrets.seal(new, for: old) != sealed, "each time under another nonce")
    }

    @Test("with another secret, another handle or changed bytes decryption fails")
    mutating func refuses() {
        let old = secrets.mint(slot: 5)
        let new = secrets.mint(slot: 5)
        let other = secrets.mint(slot: 5)
        let sealed = secrets.seal(new, for: old)
        #expect(secrets.open(sealed, of: new.handle, for: other) == nil)
        #expect(secrets.open(sealed, of: other.handle, for: old) == nil)
        #expect(secrets.open([], of: new.handle, for: old) == nil)
        var refused = 0
        for place in sealed.indices {
            var changed = sealed
            changed[place] ^= 1
            if secrets.open(changed, of: new.handle, for: old) == nil { refused += 1 }
        }
        #expect(refused == sealed.count)
    }

    /// Created by another implementation of HKDF and AES-GCM, nonce 00 01 ... 0b. Encrypted
    /// secrets are stored in logs and snapshots, so later releases must decrypt them.
    @Test("secrets of earlier releases are decrypted")
    func knownAnswer() throws {
        let old = try #require(
            SessionID(
                parsing: "AAAAAAAAAAAAAAAAAAADxr.AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAACnB"
                    .utf8
            )
        )
        let new = try #require(
            SessionID(
                parsing: "___________________DHS.___________________________________________AS4"
                    .utf8
            )
        )
        let hex = [
            "01000102030405060708090a0bc11143477620f093da1dfcf111e4cf2f5c1113",
            "22c05816927204b329b778f466f2e8125fb914a63be209e5f5019f36e8bdf4a6",
            "3a41d9bc035d4c257a5d5b",
        ].joined()
        var sealed: [UInt8] = []
        var rest = hex[...]
        while !rest.isEmpty {
            sealed.append(try #require(UInt8(rest.prefix(2), radix: 16)))
            rest = rest.dropFirst(2)
        }
        #expect(secrets.open(sealed, of: new.handle, for: old) == new)
    }

    @Test("a device's signature is valid only for its text")
    func signatures() throws {
        let device = P256.Signing.PrivateKey()
        let key = Array(device.publicKey.x963Representation)
        let text = Array("0123456789abcdef0123456789abcdef".utf8)
        let signature = Array(try device.signature(for: text).rawRepresentation)
        #expect(signature.count == 64)
        #expect(secrets.isPublicKey(key))
        #expect(!secrets.isPublicKey(Array(key.dropLast())))
        #expect(!secrets.isPublicKey([4] + [UInt8](repeating: 1, count: 64)), "not on the curve")
        #expect(secrets.isSigned(text, signature, by: key))
        #expect(!secrets.isSigned(text + [0], signature, by: key))
        #expect(!secrets.isSigned(text, [signature[0] ^ 1] + signature.dropFirst(), by: key))
        #expect(!secrets.isSigned(text, [], by: key))
        let der = Array(try device.signature(for: text).derRepresentation)
        #expect(secrets.isSigned(text, der, by: key) && !secrets.isSigned(text + [0], der, by: key))
        // Each value of each byte that describes the structure, with and without the rest.
        for index in Array(0..<5) + Array(4 + Int(der[3])..<7 + Int(der[3])) {
            for value in 0...UInt8.max where value != der[index] {
                let start = Array(der[..<index]) + [value]
                for damaged in [start, start + Array(der[(index + 1)...])] {
                    #expect(!secrets.isSigned(text, damaged, by: key))
                }
            }
        }
        let other = Array(P256.Signing.PrivateKey().publicKey.x963Representation)
        #expect(!secrets.isSigned(text, signature, by: other))
    }
}
