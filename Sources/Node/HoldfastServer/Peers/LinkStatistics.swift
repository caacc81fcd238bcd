// Reads TCP_INFO, with the counts of packets that Linux has added after glibc's `tcp_info`.

import Fitness
import Glibc
import NIOCore

struct LinkStatistics: Sendable {
    /// A kernel leaves the words that it does not know at zero.
    private let words: SIMD64<UInt32>

    static func read(_ channel: any Channel) -> EventLoopFuture<LinkStatistics>? {
        (channel as? any SocketOptionProvider)?.unsafeGetSocketOption(level: .tcp, name: .tcp_info)
            .map(LinkStatistics.init)
    }

    var info: tcp_info { withUnsafeBytes(of: words) { $0.loadUnaligned(as: tcp_info.self) } }

    /// From `tcpi_notsent_bytes`.
    var hasUnsent: Bool { words[36] > 0 }

    /// Returns the traffic since `totals`. The counts wrap around.
    func traffic(updating totals: inout Traffic) -> Traffic {
        // `tcpi_data_segs_out`, and `tcpi_dsack_dups`: packets that were repeated needlessly.
        let (sent, lost) = (words[39], info.tcpi_total_retrans &- words[54])
        // `tcpi_bytes_sent` came with the latter, in Linux 4.19.
        guard words[50] | words[51] != 0 else { return Traffic() }
        defer { totals = Traffic(sentPackets: Int(sent), lostPackets: Int(lost)) }
        var new = Traffic(
            sentPackets: Int(sent &- UInt32(totals.sentPackets)),
            lostPackets: Int(Int32(bitPattern: lost &- UInt32(totals.lostPackets)))
        )
        // Data also waits on a damaged link, but there the window is small.
        if hasUnsent, info.tcpi_snd_cwnd >= 16, new.sentPackets - new.lostPackets >= 32 {
            new.timesFull = 1
        }
        return new
    }
}
