// When and how a long command reports its progress.

import Testing

@testable import holdfast

@Suite("The progress of a long command")
struct ProgressTextTests {
    @Test("on a terminal: a bar after two seconds, at most five times a second, removed at the end")
    func terminal() {
        var text = ProgressText(isTerminal: true)
        #expect(text.show("pages", 1, of: 4, after: .milliseconds(1_999)) == nil)
        #expect(text.clear() == nil)
        let filled = String(repeating: "#", count: 10)
        let rest = String(repeating: " ", count: 30)
        let bar = text.show("pages", 1, of: 4, after: .seconds(2))
        #expect(bar == "\r[\(filled)\(rest)] 25 % pages\u{1b}[K")
        #expect(text.show("pages", 2, of: 4, after: .milliseconds(2_199)) == nil)
        #expect(text.show("pages", 2, of: 4, after: .milliseconds(2_200))?.contains("50 %") == true)
        #expect(text.clear() == "\r\u{1b}[K")
        #expect(text.clear() == nil)
    }

    @Test("elsewhere: a line every ten seconds, without control characters")
    func file() {
        var text = ProgressText(isTerminal: false)
        #expect(text.show("pages", 1, of: 4, after: .seconds(1)) == nil)
        #expect(text.show("pages", 1, of: 4, after: .seconds(3)) == "pages: 25 % (1 of 4)\n")
        #expect(text.show("pages", 2, of: 4, after: .seconds(12)) == nil)
        #expect(text.show("pages", 3, of: 4, after: .seconds(13)) == "pages: 75 % (3 of 4)\n")
        #expect(text.clear() == nil)
    }

    @Test("a total that is unknown or was exceeded gives no invalid text")
    func oddTotals() {
        var text = ProgressText(isTerminal: false)
        #expect(text.show("pages", 7, of: 0, after: .seconds(3)) == nil)
        #expect(text.show("pages", 7, of: 4, after: .seconds(3)) == "pages: 100 % (7 of 4)\n")
    }
}
