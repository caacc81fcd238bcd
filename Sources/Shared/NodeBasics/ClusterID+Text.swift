// The text form of a cluster's id, as in the configuration, in INFO and in the file `identity`.

import Bytes
package import RaftCore

extension ClusterID {
    /// 32 hexadecimal digits.
    package var text: String { high.hexadecimal + low.hexadecimal }

    package init?(text: String) {
        guard text.utf8.count == 32, let high = UInt64(text.prefix(16), radix: 16),
            let low = UInt64(text.suffix(16), radix: 16)
        else { return nil }
        self.init(high: high, low: low)
    }
}
