// Encodes requests as arrays of bulk strings, the form that Redis client libraries send.

package import NIOCore

package enum RequestEncoder {
    /// Appends a request whose arguments are bytes.
    package static func encode(_ arguments: [[UInt8]], into buffer: inout ByteBuffer) {
        buffer.writeRESPLine("*", Int64(arguments.count))
        for argument in arguments { buffer.writeRESPBulk(argument) }
    }

    /// Appends a request whose arguments are strings, encoded as UTF-8.
    package static func encode(_ arguments: [String], into buffer: inout ByteBuffer) {
        buffer.writeRESPLine("*", Int64(arguments.count))
        for argument in arguments { buffer.writeRESPBulk(argument.utf8) }
    }
}

extension [[UInt8]] {
    /// Returns texts as the arguments of a request.
    package static func words(_ words: String...) -> Self { words.map { [UInt8]($0.utf8) } }
}
