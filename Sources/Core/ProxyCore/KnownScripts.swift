// Remembers the scripts that clients have sent. Redis keeps them while a connection lives, so
// libraries send only the sum afterward. A node may not know a script that another one or the old
// Redis has got, so the proxy sends the text.

import Commands
import HoldfastWire

struct KnownScripts {
    private var texts: [String: [UInt8]] = [:]
    private var byteCount = 0

    mutating func record(_ frame: RequestFrame, _ secrets: any SessionSecrets) {
        let isFlush = frame.isScript("FLUSH")
        if isFlush || byteCount > ProxyLimits.scriptBytesMax { self = KnownScripts() }
        let isLoad = frame.isScript("LOAD")
        guard frame.count > 2, isLoad || frame.equals(0, "EVAL") || frame.equals(0, "EVAL_RO")
        else { return }
        let text = frame.bytes(isLoad ? 2 : 1)
        if texts.updateValue(text, forKey: secrets.sum(ofScript: text)) == nil {
            byteCount += text.count + 256
        }
    }

    /// Returns an EVALSHA as an EVAL; `nil` for any other request, or an unknown script.
    func withText(_ frame: RequestFrame) -> RequestFrame? {
        let isReadOnly = frame.equals(0, "EVALSHA_RO")
        guard frame.count > 2, isReadOnly || frame.equals(0, "EVALSHA"), frame.byteCount(1) <= 40,
            let text = texts[frame.string(1).lowercased()]
        else { return nil }
        let name = Array((isReadOnly ? "EVAL_RO" : "EVAL").utf8)
        return RequestFrame(arguments: [name, text] + (2..<frame.count).map(frame.bytes))
    }

    /// Returns a SCRIPT EXISTS that finds only known scripts, so that its client loads the others;
    /// `nil` for any other request.
    func withoutUnknown(_ frame: RequestFrame) -> RequestFrame? {
        guard frame.isScript("EXISTS") else { return nil }
        let isKept = { $0 < 2 || texts[frame.string($0).lowercased()] != nil }
        return RequestFrame(arguments: (0..<frame.count).map { isKept($0) ? frame.bytes($0) : [] })
    }
}

extension RequestFrame {
    fileprivate func isScript(_ subcommand: StaticString) -> Bool {
        equals(0, "SCRIPT") && count > 1 && equals(1, subcommand)
    }
}
