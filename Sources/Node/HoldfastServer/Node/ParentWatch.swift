// Stops the node when its standard input is closed. `holdfast dev` holds the other end of that
// pipe, so its nodes end even if it is killed.

import Glibc
import NIOPosix

package enum ParentWatch {
    private static let thread = NIOThreadPool(numberOfThreads: 1)

    package static func start() {
        thread.start()
        thread.submit { _ in
            var byte: UInt8 = 0
            while true {
                let count = read(STDIN_FILENO, &byte, 1)
                if count == 0 || count < 0 && errno != EINTR { break }
            }
            kill(getpid(), SIGTERM)
        }
    }
}
