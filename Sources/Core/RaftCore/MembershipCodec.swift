// Encodes memberships. The log, the network and snapshots share this format, which is why it is the
// only codec in the core. Integers are little-endian and fixed-width.
//
//     version u8 (1, or 2 if placed) | highest id u64 | if placed: leader u64 | count u8
//     each member:  id u64 | role u8 | replaces u64 (0: none) | contact length u16 | contact

extension Membership {
    private static let formatVersion: UInt8 = 1
    private static let placedVersion: UInt8 = 2
    private static let headerBytes = 10
    private static let memberBytes = 19

    package var encodedBytes: Int {
        members.reduce(Self.headerBytes + (isPlaced ? 8 : 0)) {
            $0 + Self.memberBytes + $1.contact.count
        }
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = [isPlaced ? Self.placedVersion : Self.formatVersion]
        bytes.reserveCapacity(encodedBytes)
        Self.append(highestID.rawValue, to: &bytes)
        if let placedLeader { Self.append(placedLeader.rawValue, to: &bytes) }
        bytes.append(UInt8(members.count))
        for member in members {
            Self.append(member.id.rawValue, to: &bytes)
            bytes.append(member.role.rawValue)
            Self.append(member.replaces?.rawValue ?? 0, to: &bytes)
            bytes.append(UInt8(truncatingIfNeeded: member.contact.count))
            bytes.append(UInt8(truncatingIfNeeded: member.contact.count >> 8))
            bytes.append(contentsOf: member.contact)
        }
        return bytes
    }

    /// Decodes a membership; `nil` if the bytes are invalid, since they may come from a disk or a
    /// peer.
    package init?(encoded bytes: ArraySlice<UInt8>) {
        var rest = bytes
        guard let version = rest.popFirst(), let highest = Self.readUInt64(&rest) else {
            return nil
        }
        let leader = version == Self.placedVersion ? Self.readUInt64(&rest).map { NodeID($0) } : nil
        guard version == Self.formatVersion || leader != nil, let count = rest.popFirst(),
            count <= (leader == nil ? Limits.membersMax : Limits.placedMembersMax)
        else { return nil }
        var members: [Member] = []
        for _ in 0..<count {
            guard let member = Self.readMember(&rest) else { return nil }
            if let last = members.last, last.id >= member.id { return nil }
            members.append(member)
        }
        guard rest.isEmpty, members.last.map({ $0.id.rawValue <= highest }) ?? true else {
            return nil
        }
        self.init(members: members, highestID: NodeID(highest), placedLeader: leader)
    }

    private static func readMember(_ rest: inout ArraySlice<UInt8>) -> Member? {
        guard let id = readUInt64(&rest), id > 0,
            let role = rest.popFirst().flatMap(MemberRole.init),
            let replaces = readUInt64(&rest), let low = rest.popFirst(), let high = rest.popFirst()
        else { return nil }
        let length = Int(low) | Int(high) << 8
        guard length <= Limits.contactBytesMax, rest.count >= length else { return nil }
        let contact = Array(rest.prefix(length))
        rest.removeFirst(length)
        return Member(
            id: NodeID(id),
            role: role,
            replaces: replaces == 0 ? nil : NodeID(replaces),
            contact: contact
        )
    }

    private static func append(_ word: UInt64, to bytes: inout [UInt8]) {
        withUnsafeBytes(of: word.littleEndian) { bytes += $0 }
    }

    private static func readUInt64(_ rest: inout ArraySlice<UInt8>) -> UInt64? {
        guard rest.count >= 8 else { return nil }
        defer { rest.removeFirst(8) }
        return rest.prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
}
