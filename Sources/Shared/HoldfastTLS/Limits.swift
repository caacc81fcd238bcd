// Limits of TLS connections and their files, with their reasons.

enum Limits {
    /// Maximum bytes that are encrypted at once. With the overhead of a record they fit the 16 KiB
    /// with which NIOSSL's buffer starts.
    static let recordBytes = 16 * 1024 - 64
    /// Up to so many connections keep their pages, which saves system calls and page faults.
    static let fewConnections = 128
    /// Maximum size of a PEM file. All authorities of a system take under 1 MiB in UTF-16, and a
    /// wrong path may name an endless device.
    static let fileBytesMax = 8 * 1024 * 1024
}
