// Tests that a node names the data directory that it really uses.

import Foundation
import TestKit
import Testing

@testable import HoldfastServer

@Suite("The path of the data directory")
struct DataPathTests {
    @Test("a relative path becomes absolute, with a warning")
    func relative() {
        let log = RecordedLog()
        #expect(DataPath.resolve("/var/lib/holdfast", log.logger) == "/var/lib/holdfast")
        #expect(log.all(with: "working directory").isEmpty)
        let expected = FileManager.default.currentDirectoryPath + "/.holdfast/n1"
        #expect(DataPath.resolve(".holdfast/n1", log.logger) == expected)
        #expect(log.all(with: "directory=\(expected)").count == 1)
    }
}
