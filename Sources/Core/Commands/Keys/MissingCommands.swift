// The commands of Redis that Holdfast does not have, so that a refusal can say what is missing.

package import HoldfastWire

package enum MissingCommands {
    private static let features: [(feature: String, commands: String)] = [
        (
            "sorted sets",
            """
            BZMPOP BZPOPMAX BZPOPMIN ZADD ZCARD ZCOUNT ZDIFF ZDIFFSTORE ZINCRBY ZINTER ZINTERCARD \
            ZINTERSTORE ZLEXCOUNT ZMPOP ZMSCORE ZPOPMAX ZPOPMIN ZRANDMEMBER ZRANGE ZRANGEBYLEX \
            ZRANGEBYSCORE ZRANGESTORE ZRANK ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE \
            ZREVRANGE ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE ZUNION ZUNIONSTORE
            """
        ),
        (
            "queues, only short lists",
            "BLMOVE BLMPOP BLPOP BRPOP BRPOPLPUSH LMOVE LMPOP LPOS RPOPLPUSH"
        ),
        (
            "streams",
            """
            XACK XADD XAUTOCLAIM XCLAIM XDEL XGROUP XINFO XLEN XPENDING XRANGE XREAD XREADGROUP \
            XREVRANGE XTRIM
            """
        ),
        ("bitmaps", "BITCOUNT BITFIELD BITOP BITPOS GETBIT SETBIT"),
        ("functions, only scripts", "FCALL_RO FCALL FUNCTION"),
        ("commands across databases", "MOVE SWAPDB"),
        ("HyperLogLogs", "PFADD PFCOUNT PFMERGE"),
        ("geographic indexes", "GEOADD GEODIST GEOPOS GEORADIUS GEORADIUSBYMEMBER GEOSEARCH"),
        ("modules", "BF.ADD BF.EXISTS FT.CREATE FT.SEARCH JSON.DEL JSON.GET JSON.SET TS.ADD"),
        ("timeouts of single fields", "HEXPIRE HEXPIREAT HGETEX HPERSIST HPEXPIRE HSETEX HTTL"),
        ("sorting", "SORT_RO SORT"),
    ]

    package static var names: [String] { Array(byCommand.keys) }

    private static let marker = "': Holdfast has no "

    /// Returns the error for a command of Redis; `nil` for any other name.
    static func refusal(of command: String, after start: String = "ERR unknown command")
        -> ErrorReply?
    {
        byCommand[command.uppercased()].map {
            ErrorReply("\(start) '\(command)\(marker)\($0)")
        }
    }

    /// Returns the command of such an error, also from within a script's. It is always a name of
    /// the table, never a client's text.
    package static func command(refusedBy error: ErrorReply) -> String? {
        let parts = error.text.utf8.split(separator: UInt8(ascii: "'"), maxSplits: 2)
        guard parts.count == 3, parts[2].starts(with: marker.utf8.dropFirst()) else { return nil }
        let name = String(decoding: parts[1], as: UTF8.self).uppercased()
        return byCommand[name] == nil ? nil : name
    }

    private static let byCommand = Dictionary(
        uniqueKeysWithValues: features.flatMap { feature, commands in
            commands.split(separator: " ").map { (String($0), feature) }
        }
    )
}
