// The bundle that `holdfast invite` prints and `holdfast join` reads. It is text that survives a
// terminal, a mail program and other line ends: JSON and its CRC-32C, in base64 between two marks.

import Bytes
import FoundationEssentials
import HoldfastTLS
import NIOSSL
package import NodeBasics
import TextFiles

package struct Invitation: Codable, Equatable, Sendable {
    package enum Kind: String, Codable, CaseIterable, Sendable { case node, proxy, backups }

    /// A configuration has at most 1 MiB.
    package static let bytesMax = 4 * 1024 * 1024
    private static let marks = ["BEGIN", "END"].map { "-----\($0) HOLDFAST INVITATION-----" }

    package let kind: Kind
    package let cluster: String
    /// Seconds since 1970.
    package var createdAt: Double = Date().timeIntervalSince1970
    /// The text of the configuration; not for a proxy.
    package var configuration: String?
    /// For a node: the text of each keys file that the configuration names, in its order.
    package var keys: [String] = []
    /// For the others: the nodes' cluster ports, and their certificate authority if they use TLS.
    package var seeds: [String] = []
    package var authority: String?
    /// For a proxy in front of an old Redis: its options for that, and its own address.
    package var others: [String]?
    package var listen: String?
    /// For backups.
    package var user: String?
    package var password: String?

    package init(_ kind: Kind, cluster: String) { (self.kind, self.cluster) = (kind, cluster) }

    /// Returns the public keys of the authorities in a PEM text. The texts themselves differ each
    /// time, in their signatures.
    package static func authorities(in text: String?) -> Set<[UInt8]> {
        let certificates = try? PEMText(Array((text ?? "").utf8), from: "").certificates()
        return Set((certificates ?? []).compactMap { try? $0.extractPublicKey().toSPKIBytes() })
    }

    package var lines: [String] {
        // Strings and a finite number always have an encoding.
        var writer = ByteWriter()
        writer.write(Array((try? JSONEncoder().encode(self)) ?? Data()))
        writer.write(CRC32C.checksum(writer.bytes))
        let text = Data(writer.bytes).base64EncodedString(options: [
            .lineLength76Characters, .endLineWithLineFeed,
        ])
        return [Self.marks[0]] + text.trimmedLines + [Self.marks[1]]
    }

    /// Ignores text around the marks, such as a login's banner. Errors never quote the input.
    package init(parsing text: String) throws(FatalReason) {
        func refusal(_ cause: String) -> FatalReason {
            FatalReason.damage("nothing was changed: \(cause)")
        }
        let lines = text.trimmedLines.map {
            String(decoding: $0.utf8.drop { $0 <= 0x20 }, as: UTF8.self)
        }
        guard let start = lines.firstIndex(of: Self.marks[0]) else {
            throw refusal(
                lines.allSatisfy(\.isEmpty)
                    ? "the input is empty. If 'holdfast invite' has failed, its message says why"
                    : "the input is not the output of 'holdfast invite'"
            )
        }
        guard let end = lines[start...].firstIndex(of: Self.marks[1]) else {
            throw refusal("the invitation is cut off: copy all of it, with its last line")
        }
        guard let bytes = Data(base64Encoded: lines[(start + 1)..<end].joined()).map(Array.init),
            (try? ByteReader(checked: bytes[...])) != nil
        else { throw refusal("the invitation is damaged: copy it again, or make a new one") }
        do {
            self = try JSONDecoder().decode(Self.self, from: Data(bytes.dropLast(4)))
        } catch {
            throw refusal(
                "another release has made the invitation: install the same on both machines"
            )
        }
    }
}
