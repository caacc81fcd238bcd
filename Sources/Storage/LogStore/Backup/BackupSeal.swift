// Seals what a backup has beside the snapshots, as rows of the journal are sealed. The machine that
// stores it needs no keys, and cannot change it or pass it off as another cluster's.

import Bytes
package import RaftCore
package import Sealing

package struct BackupSeal {
    private let cluster: ChainValue
    private let keys: SealingKeys

    package init(_ cluster: ClusterID, _ keys: SealingKeys) {
        (self.cluster, self.keys) = (ChainValue(high: cluster.high, low: cluster.low), keys)
    }

    package func seal(_ entries: [Entry], of group: GroupID) -> [UInt8] {
        guard !entries.isEmpty else { return [] }
        let part = RowPart(group: group, hardState: HardState(), entries: entries)
        let row = RowCodec.encode([part], after: cluster, compressing: .none)
        return RowSeal.seal(row, sequence: 0, keys).blob
    }

    /// The text takes the form of one entry, of a group that no cluster has.
    package func seal(_ configuration: String) -> [UInt8] {
        let text = Entry.Content.command(ArraySlice(configuration.utf8))
        return seal([Entry(term: Term(1), index: LogIndex(1), content: text)], of: GroupID(.max))
    }

    /// Throws `LogStoreError.missingKey`, or damage at `offset` of `file`.
    func open(_ blob: ArraySlice<UInt8>, of group: GroupID, in file: String, at offset: UInt64)
        throws(LogStoreError) -> (entries: [Entry], isSealed: Bool)
    {
        do {
            let (row, key) = try RowSeal.open(Array(blob), sequence: 0, keys)
            let (chain, parts) = try RowCodec.decode(row)
            guard chain == cluster, parts.count == 1, parts[0].group == group else {
                throw DecodeError.invalid("it belongs to another cluster")
            }
            return (parts[0].entries, key != nil)
        } catch LogStoreError.missingKey(let key, _) {
            throw .missingKey(key, of: file)
        } catch {
            let reason = error as? DecodeError ?? .checksumMismatch
            throw .damage(.backup(file: file, offset: offset, reason))
        }
    }
}
