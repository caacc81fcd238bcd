// Maps a file whose contents may be lost, so that stores to it survive the process.
//
// If the disk fails or is full, Linux answers an access to the mapping with SIGBUS. The handler
// then replaces the mapping by zeroed memory. So a disk error must never end the process here: the
// next write to the log reports it, with its cause and its exit code.

import Glibc
import Synchronization

package enum MappedFile {
    /// The mapping that the handler protects: the latest, since a node has only one.
    private static let protectedStart = Atomic<UInt>(0)
    private static let protectedCount = Atomic(0)

    /// The previous action for SIGBUS, such as the runtime's backtrace. The first use installs the
    /// handler.
    private static let previousAction: sigaction = {
        var (action, previous) = (sigaction(), sigaction())
        action.sa_flags = SA_SIGINFO | SA_ONSTACK
        action.__sigaction_handler.sa_sigaction = { _, info, _ in
            MappedFile.handleFault(at: UInt(bitPattern: info?.pointee._sifields._sigfault.si_addr))
        }
        sigaction(SIGBUS, &action, &previous)
        return previous
    }()

    /// Maps the first `bytes` of the file, which is created or extended with zeros if necessary.
    package static func map(
        _ path: String,
        bytes: Int
    ) throws(LogStoreError) -> UnsafeMutableRawBufferPointer {
        let file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw .systemError("open of \(path)") }
        defer { close(file) }
        let code = posix_fallocate(file, 0, off_t(bytes))
        guard code == 0 else { throw .systemError("fallocate of \(path)", code: code) }
        let start = mmap(nil, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0)
        guard start != MAP_FAILED else { throw .systemError("mmap of \(path)") }
        protectedStart.store(UInt(bitPattern: start), ordering: .sequentiallyConsistent)
        protectedCount.store(bytes, ordering: .sequentiallyConsistent)
        _ = previousAction
        return UnsafeMutableRawBufferPointer(start: start, count: bytes)
    }

    package static func unmap(_ memory: UnsafeMutableRawBufferPointer) {
        protectedCount.store(0, ordering: .sequentiallyConsistent)
        munmap(memory.baseAddress, memory.count)
    }

    private static func handleFault(at address: UInt) {
        let start = protectedStart.load(ordering: .sequentiallyConsistent)
        let count = protectedCount.load(ordering: .sequentiallyConsistent)
        if address &- start < UInt(count) {
            let flags = MAP_FIXED | MAP_PRIVATE | MAP_ANONYMOUS
            let pointer = UnsafeMutableRawPointer(bitPattern: start)
            if mmap(pointer, count, PROT_READ | PROT_WRITE, flags, -1, 0) != MAP_FAILED { return }
        }
        var action = previousAction
        sigaction(SIGBUS, &action, nil)
        raise(SIGBUS)
    }
}
