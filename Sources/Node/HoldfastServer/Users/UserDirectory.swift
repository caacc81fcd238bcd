// Keeps a copy of the cluster's users for all event loops of this node, and checks passwords. Raft
// group 0 stores the users, and its reactor updates the copy. A verifier is a stored password hash;
// a "slow" verifier is deliberately expensive to check (`PasswordVerifier`).

import HttpPort
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import RaftCore
import Requests
import Secrets
import StateMachine

final class UserDirectory: Sendable {
    private struct State {
        var users: [User] = []
        var applications = ApplicationTable()
        var positions: [ArraySlice<UInt8>: Int] = [:]
        /// Any of the users' slow verifiers.
        var decoy: PasswordVerifier?
        /// The passwords that matched each slow verifier, so that the next connection does not have
        /// to wait a tenth of a second again. There can be a few: scrypt ignores zero bytes at the
        /// end of a short password.
        var verified: [PasswordVerifier: Set<PasswordFingerprinter.Fingerprint>] = [:]
        /// Recent slow checks that refused a login. A client with an outdated password repeats it.
        var refused: Set<SlowCheck> = []
        var areKnown = false
        /// The last entry of group 0 at startup.
        var startIndex = LogIndex.zero
        var access = AccessPolicy(.starting, .users)
        /// The groups from which this node was removed.
        var removals: Set<GroupID> = []
        /// The slow checks that run or wait, with the callers that wait for each.
        var checks: [SlowCheck: [EventLoopPromise<PasswordVerifier?>]] = [:]
    }

    private struct SlowCheck: Hashable {
        /// Without it all unknown names would share their checks, and timing would reveal them.
        var name: PasswordFingerprinter.Fingerprint
        var password: PasswordFingerprinter.Fingerprint
        var verifiers: [PasswordVerifier]
        /// Whether the verifier is a decoy, so that the login is refused even if it matches.
        var isDecoy: Bool
    }

    /// Returns the verifier that matches a password.
    typealias SlowMatch = @Sendable ([PasswordVerifier], [UInt8]) -> PasswordVerifier?

    private let state = NIOLockedValueBox(State())
    private let fingerprinter = PasswordFingerprinter()
    private let groupCount: Int
    private let slowMatch: SlowMatch

    init(
        groupCount: Int,
        slowMatch: @escaping SlowMatch = { PasswordVerifier.first(of: $0, matching: $1) }
    ) {
        (self.groupCount, self.slowMatch) = (groupCount, slowMatch)
    }

    /// Whether the list of users includes all changes made before this process started.
    var areKnown: Bool {
        get { state.withLockedValue { $0.areKnown } }
        set { state.withLockedValue { $0.areKnown = newValue } }
    }

    /// Who may do what, as last decided by the reactor of group 0.
    var access: AccessPolicy {
        get { state.withLockedValue { $0.access } }
        set { state.withLockedValue { $0.access = newValue } }
    }

    /// Returns the node's stage. Group 0 lists the nodes of a placed cluster.
    func stage(isPlaced: Bool) -> NodeStage {
        state.withLockedValue {
            if isPlaced, $0.removals.contains(GroupID(0)) { return .leaving }
            return $0.removals.count == groupCount ? .removed : $0.areKnown ? .member : .starting
        }
    }

    func recordMembership(in group: GroupID, isRemoved: Bool) {
        state.withLockedValue { state in
            if isRemoved { state.removals.insert(group) } else { state.removals.remove(group) }
        }
    }

    /// Set this before the users, who may belong to a new application.
    var applications: ApplicationTable {
        get { state.withLockedValue { $0.applications } }
        set { state.withLockedValue { $0.applications = newValue } }
    }

    /// All users, ascending by name.
    var all: [User] { state.withLockedValue { $0.users } }

    func user(named name: [UInt8]) -> User? {
        state.withLockedValue { state in state.positions[name[...]].map { state.users[$0] } }
    }

    /// Sets the users of the stored log, by which a starting node admits monitoring.
    func start(with users: [User], at index: LogIndex) {
        state.withLockedValue { $0.startIndex = index }
        _ = replace(with: users)
    }

    /// Whether the users of the stored log are still newer than those after `applied`.
    func isAhead(of applied: LogIndex) -> Bool {
        state.withLockedValue { !$0.areKnown && applied < $0.startIndex }
    }

    /// Replaces the users. Returns `false` if they are unchanged.
    func replace(with users: [User]) -> Bool {
        state.withLockedValue { state in
            guard users != state.users else { return false }
            state.users = users
            state.positions = Dictionary(zip(users.map(\.name), 0...)) { first, _ in first }
            let slow = users.flatMap(\.verifiers).map { PasswordVerifier($0) }.filter(\.isSlow)
            state.decoy = slow.first
            // A change of one user must not make all others wait for a check again.
            let kept = Set(slow)
            state.verified = state.verified.filter { kept.contains($0.key) }
            return true
        }
    }

    // MARK: Passwords

    /// Whether a login, as `check` has returned it, still holds: the user is unchanged, and still
    /// has that password. Adding or discarding the other password does not end it.
    func isCurrent(_ login: User) -> Bool {
        guard let user = user(named: Array(login.name)) else { return false }
        return user.verifiers.contains(login.verifier) && user.login(by: login.verifier) == login
    }

    /// Returns the salt that a user's passwords share; `nil` if they were generated.
    func salt(of name: [UInt8]) -> String? {
        user(named: name)?.verifiers.compactMap { PasswordVerifier($0).salt }.first
    }

    enum PasswordCheck {
        /// The user, with only the password that has matched. `nil`: the name or the password is
        /// wrong, or the user is disabled.
        case checked(User?)
        /// Another thread runs the check.
        case later(EventLoopFuture<User?>)
        /// Too many other checks wait.
        case tooMany
    }

    /// Returns the user if the password is known to be right without a slow check.
    func recognize(_ name: [UInt8], _ password: [UInt8]) -> User? {
        guard let user = enabledUser(named: name) else { return nil }
        return user.verifiers.first { stored in
            let verifier = PasswordVerifier(stored)
            return verifier.isSlow ? isVerified(password, verifier) : verifier.matches(password)
        }.map(user.login)
    }

    private func enabledUser(named name: [UInt8]) -> User? {
        user(named: name).flatMap { $0.isEnabled ? $0 : nil }
    }

    /// Checks a client's name and password without blocking the event loop.
    ///
    /// If any user has a slow verifier, a wrong name or password is refused only after about the
    /// time of a slow check. Otherwise timing would reveal which names exist.
    ///
    ///     user                   check                                      result
    ///     fast verifier          on this thread                             at once if it matches
    ///     slow verifier          none, if this password has matched before  at once
    ///     slow verifier          otherwise on another thread                later
    ///     unknown or disabled    another user's slow verifier, as a decoy   refused
    ///     any                    none, if this login was refused recently   refused
    ///
    /// Two slow verifiers of a user have one salt, and so take one check.
    func check(_ name: [UInt8], _ password: [UInt8], on loop: any EventLoop) -> PasswordCheck {
        if let login = recognize(name, password) { return .checked(login) }
        let user = enabledUser(named: name)
        var slow = (user?.verifiers ?? []).map { PasswordVerifier($0) }.filter(\.isSlow)
        if slow.isEmpty {
            guard let decoy = state.withLockedValue({ $0.decoy }) else { return .checked(nil) }
            guard user == nil else { return refuseLater(on: loop) }
            // With a decoy `user` is `nil`, so the login is refused even if the password matches.
            slow = [decoy]
        }
        let check = SlowCheck(
            name: fingerprinter.fingerprint(of: name),
            password: fingerprinter.fingerprint(of: password),
            verifiers: slow,
            isDecoy: user == nil
        )
        if state.withLockedValue({ $0.refused.contains(check) }) { return refuseLater(on: loop) }
        guard let match = startSlowCheck(check, password, on: loop) else {
            // Too many checks wait. If only the lower limit for unknown users is reached, imitate a
            // check: `tooMany` would reveal that the name does not exist.
            let checks = state.withLockedValue { $0.checks.count }
            guard user == nil, checks < Limits.passwordChecksMax else { return .tooMany }
            return refuseLater(on: loop)
        }
        return .later(
            match.map { verifier -> User? in
                guard let verifier, let login = user?.login(by: ArraySlice(verifier.text.utf8))
                else { return nil }
                // The user may have changed meanwhile.
                return self.isCurrent(login) ? login : nil
            }
        )
    }

    /// Refuses the login after about the time of a slow check, without running one.
    private func refuseLater(on loop: any EventLoop) -> PasswordCheck {
        .later(loop.scheduleTask(in: .milliseconds(100)) { nil }.futureResult)
    }

    /// Whether a password is known to match a slow verifier.
    private func isVerified(_ password: [UInt8], _ verifier: PasswordVerifier) -> Bool {
        let fingerprint = fingerprinter.fingerprint(of: password)
        return state.withLockedValue { $0.verified[verifier]?.contains(fingerprint) == true }
    }

    /// Checks a password against slow verifiers on another thread, once for all connections that
    /// send it at the same time, and finds the one that matches. Returns `nil` if too many other
    /// checks wait: each takes a processor for a tenth of a second.
    private func startSlowCheck(
        _ check: SlowCheck,
        _ password: [UInt8],
        on loop: any EventLoop
    ) -> EventLoopFuture<PasswordVerifier?>? {
        let limit = check.isDecoy ? Limits.unknownUserChecksMax : Limits.passwordChecksMax
        let joined: (answer: EventLoopFuture<PasswordVerifier?>, isFirst: Bool)? =
            state.withLockedValue {
                state in
                let isFirst = state.checks[check] == nil
                guard !isFirst || state.checks.count < limit else { return nil }
                let promise = loop.makePromise(of: PasswordVerifier?.self)
                state.checks[check, default: []].append(promise)
                return (promise.futureResult, isFirst)
            }
        if joined?.isFirst == true {
            // Work is cancelled only when the process ends.
            NIOThreadPool.singleton.submit { work in
                guard work == .active else { return self.finish(check, nil) }
                self.finish(check, self.slowMatch(check.verifiers, password))
            }
        }
        return joined?.answer
    }

    private func finish(_ check: SlowCheck, _ match: PasswordVerifier?) {
        let waiting = state.withLockedValue { state in
            if let match, !check.isDecoy {
                state.verified[match, default: []].insert(check.password)
            } else {
                if state.refused.count >= Limits.refusedLoginsKept,
                    let any = state.refused.randomElement()
                {
                    state.refused.remove(any)
                }
                state.refused.insert(check)
            }
            return state.checks.removeValue(forKey: check) ?? []
        }
        for promise in waiting { promise.succeed(match) }
    }
}

extension UserDirectory: NodeUsers {
    func logIn(
        _ readings: [HttpLogin.Reading],
        on loop: any EventLoop,
        done: @escaping @Sendable (HttpLogin.Outcome) -> Void
    ) {
        // A wrong reading is refused slowly, and must not delay the right one at each request.
        for (name, password) in readings {
            if let user = recognize(name, password) { return done(.accepted(user)) }
        }
        checkInTurn(readings[...], on: loop, done)
    }

    /// Tries one reading of the credentials after the other.
    private func checkInTurn(
        _ readings: ArraySlice<HttpLogin.Reading>,
        on loop: any EventLoop,
        _ done: @escaping @Sendable (HttpLogin.Outcome) -> Void
    ) {
        guard let (name, password) = readings.first else { return done(.refused) }
        @Sendable func checked(_ user: User?) {
            guard let user else { return checkInTurn(readings.dropFirst(), on: loop, done) }
            done(.accepted(user))
        }
        switch check(name, password, on: loop) {
        case .checked(let user): checked(user)
        case .later(let user): user.whenComplete { checked(try? $0.get()) }
        case .tooMany: done(.tooMany)
        }
    }
}

extension User {
    /// Returns only what a login depends on: one of the passwords, and the rights.
    fileprivate func login(by verifier: ArraySlice<UInt8>) -> User {
        var login = User(name: name, role: role, verifier: verifier)
        (login.isEnabled, login.application) = (isEnabled, application)
        return login
    }
}
