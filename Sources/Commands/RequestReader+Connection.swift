// Parses connection and server commands, such as PING, HELLO, INFO and COMMAND. `CommandTable`
// gives their arity, which `RequestReader` checks before it calls these functions.

import HoldfastWire

extension RequestReader {
    func ping(_ frame: RequestFrame) throws(RequestError) -> Operation {
        guard frame.count <= 2 else { throw .arity("ping") }
        return .local(.ping(frame.count == 2 ? frame.bytes(1) : nil))
    }

    func echo(_ frame: RequestFrame) -> Operation { .local(.echo(frame.bytes(1))) }

    func select(_ frame: RequestFrame) throws(RequestError) -> Operation {
        .local(.select(try integer(frame, 1)))
    }

    /// `AUTH [user] password`
    func auth(_ frame: RequestFrame) throws(RequestError) -> Operation {
        guard frame.count <= 3 else { throw .syntax }
        let user = frame.count == 3 ? frame.bytes(1) : nil
        let password = frame.bytes(frame.count - 1)
        return .local(.authenticate(Credentials(user: user, password: password)))
    }

    /// `HELLO [version [AUTH user password] [SETNAME name]]`
    func hello(_ frame: RequestFrame) throws(RequestError) -> Operation {
        var hello = HelloRequest()
        guard frame.count > 1 else { return .local(.hello(hello)) }
        guard let version = frame.integer(1) else {
            throw RequestError("ERR Protocol version is not an integer or out of range")
        }
        hello.version = RESPVersion(rawValue: Int(version))
        hello.isVersionUnknown = hello.version == nil
        var index = 2
        while index < frame.count {
            if frame.equals(index, "AUTH"), index + 2 < frame.count {
                hello.credentials = Credentials(
                    user: frame.bytes(index + 1),
                    password: frame.bytes(index + 2)
                )
                index += 3
            } else if frame.equals(index, "SETNAME"), index + 1 < frame.count {
                hello.name = try clientName(frame, index + 1)
                index += 2
            } else {
                let option = Self.excerpt(frame, index, Self.excerptBytesMax)
                throw RequestError("ERR Syntax error in HELLO option '\(option)'")
            }
        }
        return .local(.hello(hello))
    }

    func clientSetName(_ frame: RequestFrame) throws(RequestError) -> Operation {
        .local(.client(.setName(try clientName(frame, 2))))
    }

    /// Reads a connection name: visible ASCII characters, up to `clientNameBytesMax`.
    private func clientName(
        _ frame: RequestFrame,
        _ index: Int
    ) throws(RequestError) -> [UInt8] {
        let name = frame.bytes(index)
        guard name.allSatisfy({ (0x21...0x7e).contains($0) }) else {
            throw RequestError(
                "ERR Client names cannot contain spaces, newlines or special characters."
            )
        }
        guard name.count <= RequestBounds.clientNameBytesMax else {
            throw RequestError(
                "ERR client name is longer than \(RequestBounds.clientNameBytesMax) bytes"
            )
        }
        return name
    }

    func dbsize(_ frame: RequestFrame) -> Operation { .multiGroup(.count) }

    func info(_ frame: RequestFrame) -> Operation {
        .local(.info(strings(frame, from: 1).map { $0.lowercased() }))
    }

    func configGet(_ frame: RequestFrame) -> Operation {
        let patterns = (2..<frame.count).map { GlobPattern(frame.bytes($0), ignoringCase: true) }
        return .local(.configGet(patterns))
    }

    /// `SLOWLOG GET [count]`; the default is 10, as in Redis, and -1 means all.
    func slowLog(_ frame: RequestFrame) throws(RequestError) -> Operation {
        guard frame.count <= 3 else { throw .arity("slowlog|get") }
        guard frame.count == 3 else { return .local(.slowLog(.list(10))) }
        let count = try integer(frame, 2)
        guard count >= -1 else {
            throw RequestError("ERR count should be greater than or equal to -1")
        }
        return .local(.slowLog(.list(count == -1 ? .max : Int(clamping: count))))
    }

    func latencyHistogram(_ frame: RequestFrame) -> Operation {
        .local(.latency(.histogram(strings(frame, from: 2).map { $0.lowercased() })))
    }

    func keySlot(_ frame: RequestFrame) -> Operation {
        .local(.cluster(.keySlot(frame.bytes(2))))
    }

    func command(_ frame: RequestFrame) -> Operation { .local(.command(.all)) }

    func commandDocs(_ frame: RequestFrame) -> Operation {
        .local(.command(.docs(strings(frame, from: 2))))
    }

    func commandInfo(_ frame: RequestFrame) -> Operation {
        let names = strings(frame, from: 2)
        return .local(.command(names.isEmpty ? .all : .info(names)))
    }

    private func strings(_ frame: RequestFrame, from start: Int) -> [String] {
        (start..<frame.count).map { frame.string($0) }
    }
}
