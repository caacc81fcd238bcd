// Tests that a node names the data directory that it really uses.

import Foundation
import Testing

@testable import HoldfastServer

@Suite("The path of the data directory")
struct DataPathTests {
    @Test("a relative path becomes absolute")
    func relative() {
        #expect(DataPath.resolve("/var/lib/holdfast") == "/var/lib/holdfast")
        let expected = FileManager.default.currentDirectoryPath + "/.holdfast/n1"
        #expect(DataPath.resolve(".holdfast/n1") == expected)
    }
}
