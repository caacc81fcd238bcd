// Writes to a file descriptor without partial results.

import Glibc

/// Writes all bytes, and returns 0 or the `errno` of the failure. Like a blocking `write`, it waits
/// for as long as the reader of a pipe pauses (a pager may, for hours), so an event loop must not
/// call it.
package func writeAll(_ bytes: ArraySlice<UInt8>, to descriptor: CInt) -> CInt {
    var rest = bytes
    while !rest.isEmpty {
        let count = rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
        if count > 0 {
            rest = rest.dropFirst(count)
        } else if count == 0 {
            return EIO
        } else if errno == EAGAIN {
            // Another process that shares the file has made it non-blocking.
            var writable = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            poll(&writable, 1, -1)
        } else if errno != EINTR {
            return errno
        }
    }
    return 0
}
