// The plan of SESSION ALIVE. It asks all groups side by side, and each for some hundred handles at
// a time, so that other requests run in between. A group answers fewer if their chains of rotations
// are long. With TOUCH, a write follows for the sessions whose touch is due.
//
// Unlike in a `Join`, a group's error is the reply only for its own handles. The plan must never
// turn a failure into null: the backend would log those users out.

import Bytes
package import HoldfastWire

package final class AlivePlan: Plan {
    private enum Step {
        /// With all handles of the group that have no entry yet.
        case read(ArraySlice<SessionHandle>)
        /// With the handles as the client has sent them.
        case touch([SessionHandle])
    }

    private let request: AliveRequest
    private let groupCount: Int
    private var entries: [SessionHandle: RESPValue] = [:]
    private var open: [Int: Step] = [:]
    private var stepCount = 0

    package init(_ request: AliveRequest, groupCount: Int) {
        self.request = request
        self.groupCount = groupCount
    }

    package var memoryBytes: Int { 512 * request.handles.count }

    package func start() -> PlanMove {
        var groups = [[SessionHandle]](repeating: [], count: groupCount)
        entries.reserveCapacity(request.handles.count)
        // The error stays if a node's reply is not understood.
        for handle in request.handles where entries.updateValue(.unexpected, forKey: handle) == nil
        {
            groups[HashSlot.group(of: handle.slot, groupCount: groupCount)].append(handle)
        }
        return .fork(groups.filter { !$0.isEmpty }.map { read($0[...]) })
    }

    package func next(after reply: RESPValue, toStep number: Int) -> PlanMove {
        var steps: [KeyedOperation] = []
        switch (open.removeValue(forKey: number), reply) {
        case (.read(let handles), .array(let found)) where 1...handles.count ~= found.count:
            steps = record(found, of: handles)
        case (.touch, .integer), (nil, _): break
        case (.read(let handles), _): fail(handles, with: reply)
        case (.touch(let handles), _): fail(handles[...], with: reply)
        }
        guard open.isEmpty else { return .fork(steps) }
        return .reply(.array(request.handles.map { entries[$0] ?? .unexpected }))
    }

    /// Stores a group's entries for the first of `handles`, and returns the steps that follow.
    private func record(_ found: [RESPValue], of handles: ArraySlice<SessionHandle>)
        -> [KeyedOperation]
    {
        var due: [(asked: SessionHandle, current: SessionHandle)] = []
        for (handle, entry) in zip(handles, found) {
            switch entry {
            case .null, .error: entries[handle] = entry
            case .array(let parts) where parts.count >= 3:
                entries[handle] = .map([.init("handle", parts[0]), .init("logged-in-at", parts[1])])
                if request.touches, parts[2] == .integer(1), case .bulk(let text) = parts[0],
                    let current = SessionHandle(text)
                {
                    due.append((handle, current))
                }
            default: break
            }
        }
        var steps = found.count < handles.count ? [read(handles.dropFirst(found.count))] : []
        if !due.isEmpty {
            let current = due.map(\.current)
            steps.append(begin(.touch(due.map(\.asked)), "TOUCH", current, .touch(current)))
        }
        return steps
    }

    private func fail(_ handles: ArraySlice<SessionHandle>, with reply: RESPValue) {
        let entry = reply.asError == nil ? .unexpected : reply
        for handle in handles { entries[handle] = entry }
    }

    private func read(_ handles: ArraySlice<SessionHandle>) -> KeyedOperation {
        let first = Array(handles.prefix(AliveRequest.stepHandlesMax))
        return begin(.read(handles), "ALIVE", first, .liveness(of: first, in: request.application))
    }

    private func begin(_ step: Step, _ name: String, _ handles: [SessionHandle], _ action: Action)
        -> KeyedOperation
    {
        open[stepCount] = step
        stepCount += 1
        let arguments = [Array("HOLDFAST".utf8), Array(name.utf8)] + handles.map(\.ascii)
        let frame = RequestFrame(arguments: arguments)
        return KeyedOperation(slot: handles[0].slot, action: action, frame: frame, reach: .anyNode)
    }
}

extension RESPValue {
    fileprivate static let unexpected = RESPValue(.unexpectedReply)
}
