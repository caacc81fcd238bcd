// Remembers the scripts that clients have sent by EVAL. Redis keeps them while a connection lives,
// so libraries send only the sum afterward. Another node would not know that, so the proxy sends
// the text.

import Commands
import HoldfastWire

struct KnownScripts {
    private var texts: [String: [UInt8]] = [:]
    private var byteCount = 0

    /// Takes a request that a node has accepted.
    mutating func record(_ frame: RequestFrame, _ secrets: any SessionSecrets) {
        let isFlush = frame.equals(0, "SCRIPT") && frame.count > 1 && frame.equals(1, "FLUSH")
        if isFlush || byteCount > ProxyLimits.scriptBytesMax { self = KnownScripts() }
        guard frame.count > 2, frame.equals(0, "EVAL") || frame.equals(0, "EVAL_RO") else { return }
        let text = frame.bytes(1)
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
}
