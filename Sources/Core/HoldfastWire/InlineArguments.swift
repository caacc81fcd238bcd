// Splits an inline command into arguments as `sdssplitargs` of Redis 7.0 does: blanks between
// arguments, double quotes with escapes, single quotes with `\'` only. A quote may begin inside an
// argument, and its end also ends the argument.
//
// One difference: `sdssplitargs` stops at a zero byte. Here a zero byte outside quotes is a blank.

import Bytes

enum InlineArguments {
    /// Returns `nil` if quotes are not balanced, or a closing quote is not followed by a blank.
    static func split(_ line: [UInt8]) -> [[UInt8]]? {
        var arguments: [[UInt8]] = []
        var index = 0
        while true {
            while index < line.count, isBlank(line[index]) { index += 1 }
            guard index < line.count else { return arguments }
            guard let argument = argument(line, &index) else { return nil }
            arguments.append(argument)
        }
    }

    private static func argument(_ line: [UInt8], _ index: inout Int) -> [UInt8]? {
        var argument: [UInt8] = []
        while index < line.count, !endsArgument(line[index]) {
            let byte = line[index]
            guard byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "'") else {
                argument.append(byte)
                index += 1
                continue
            }
            index += 1
            guard readQuoted(line, &index, by: byte, into: &argument) else { return nil }
            // A closing quote ends the argument.
            return index == line.count || isBlank(line[index]) ? argument : nil
        }
        return argument
    }

    /// Appends the unescaped text up to the closing quote. Returns `false` if that quote is
    /// missing.
    private static func readQuoted(
        _ line: [UInt8],
        _ index: inout Int,
        by quote: UInt8,
        into argument: inout [UInt8]
    ) -> Bool {
        while index < line.count {
            let byte = line[index]
            index += 1
            if byte == quote { return true }
            guard byte == UInt8(ascii: "\\"), index < line.count else {
                argument.append(byte)
                continue
            }
            if quote == UInt8(ascii: "'") {
                if line[index] == quote {
                    argument.append(quote)
                    index += 1
                } else {
                    argument.append(byte)
                }
            } else {
                argument.append(readEscape(line, &index))
            }
        }
        return false
    }

    /// Returns the byte of an escape sequence; `index` is after the backslash.
    private static func readEscape(_ line: [UInt8], _ index: inout Int) -> UInt8 {
        let byte = line[index]
        if byte == UInt8(ascii: "x"), index + 2 < line.count,
            let high = Hex.value(ofAnyCase: line[index + 1]),
            let low = Hex.value(ofAnyCase: line[index + 2])
        {
            index += 3
            return high << 4 | low
        }
        index += 1
        return switch byte {
        case UInt8(ascii: "n"): 0x0a
        case UInt8(ascii: "r"): 0x0d
        case UInt8(ascii: "t"): 0x09
        case UInt8(ascii: "b"): 0x08
        case UInt8(ascii: "a"): 0x07
        default: byte
        }
    }

    /// Returns whether a byte ends an unquoted argument. Unlike `isBlank`, this excludes vertical
    /// tab and form feed.
    private static func endsArgument(_ byte: UInt8) -> Bool {
        switch byte {
        case 0x20, 0x09, 0x0a, 0x0d, 0: true
        default: false
        }
    }

    /// Returns whether a byte is skipped between arguments: `isspace` of C, and the zero byte.
    private static func isBlank(_ byte: UInt8) -> Bool {
        byte == 0x20 || (0x09...0x0d).contains(byte) || byte == 0
    }
}
