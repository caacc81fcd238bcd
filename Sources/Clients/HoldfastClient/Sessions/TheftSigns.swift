// The signs of theft in replies: a login's device, and a session's places. They end no session.

extension Session {
    /// The cluster's knowledge of a login's ``SessionOptions/deviceID``.
    public struct DeviceRecognition: Hashable, Sendable {
        /// Whether the subject has used a device before. Newer servers may add statuses.
        public struct Status: RawRepresentable, Hashable, Sendable {
            /// The status as the server sent it.
            public var rawValue: String

            /// Creates a status from its name.
            public init(rawValue: String) { self.rawValue = rawValue }

            /// The cluster knew no device of the subject.
            public static let first = Status(rawValue: "first")
            /// The subject has logged in with this device before.
            public static let known = Status(rawValue: "known")
            /// The subject has other devices. If one of them has reached assurance level 2, this
            /// device stays new until it reaches that level too.
            public static let new = Status(rawValue: "new")
        }

        /// Whether the subject has used the device before.
        public var status: Status
        /// The highest assurance level that the device had reached before this login; 0 if none.
        public var assurance: Int
    }
}

extension ValidSession {
    /// A change of a session's place; see ``Policy/tracksPlaces``. Newer servers may add alerts.
    public struct PlaceAlert: RawRepresentable, Hashable, Sendable {
        /// The alert's name as the server sent it.
        public var rawValue: String

        /// Creates an alert from its name.
        public init(rawValue: String) { self.rawValue = rawValue }

        /// The session was used from a new place, as is usual for a phone.
        public static let moved = PlaceAlert(rawValue: "moved")
        /// The session was used from two places in turn, so its token may have been copied.
        public static let twoPlaces = PlaceAlert(rawValue: "two-places")
    }
}

extension ReplyMap {
    /// Returns the answer to `DEVICE-ID`; `nil` if the reply has none.
    func deviceRecognition() throws(HoldfastError) -> Session.DeviceRecognition? {
        guard has("device-status") else { return nil }
        return Session.DeviceRecognition(
            status: try choice("device-status"),
            assurance: Int(clamping: try number("device-aal"))
        )
    }
}
