public import Bytes
public import Model
internal import TextFormats

/// The state machine that elects the writer through a classic group. The other instances forward changes to the writer.
///
/// The driver passes in events, and then calls `advance` and performs its effect. At most one request is in flight.
public struct WriterElection: Sendable {
    /// The protocol type of Confluent's registry.
    public static let protocolType: Identifier = "sr"
    /// A group protocol name that Confluent's registry does not use. The group coordinator therefore never admits
    /// Martlet and Confluent instances to the same group.
    public static let protocolName: Identifier = "martlet-v1"

    /// The election settings of one registry instance.
    public struct Configuration: Hashable, Sendable {
        /// The URL at which other instances reach this instance, without a trailing slash.
        public var url: String
        /// Whether this instance may become the writer (`leader.eligibility`).
        public var isEligible = true
        /// The session timeout in the election group (`kafkagroup.session.timeout.ms`).
        public var sessionTimeout = Duration.seconds(10)
        /// The interval between heartbeats (`kafkagroup.heartbeat.interval.ms`).
        public var heartbeatInterval = Duration.seconds(1)

        public init(url: String) { self.url = url }

        /// The static member ID (KIP-345), with which a restarted instance replaces its previous session at once.
        public var instanceID: Identifier { Identifier(url + (isEligible ? "" : "#ineligible")) }
    }

    public enum Effect: Hashable, Sendable {
        /// Closes the connection to the previous coordinator, and looks up the current coordinator.
        case findCoordinator
        case join(metadata: SharedBytes)
        /// Sends a SyncGroup request that gives all `members` the same assignment. `members` is empty unless this
        /// instance is the group leader.
        case sync(members: [Identifier], assignment: SharedBytes)
        case heartbeat
    }

    /// The legal transitions are unjoined → joined → stable, and from any state to unjoined.
    private enum State {
        case unjoined
        case joined(members: [Identifier], assignment: SharedBytes)
        case stable
    }

    private static let retryBackoff = Duration.milliseconds(200)

    public let configuration: Configuration
    public private(set) var memberID: Identifier = ""
    public private(set) var generation: Int32 = -1
    public private(set) var coordinator: Endpoint?
    /// The error that prevents this instance from joining the group, or nil.
    public private(set) var lastError: ErrorCode?
    private var state = State.unjoined
    private var electedURL: String?
    /// The time at which the request in flight was sent.
    private var sentAt: Instant?
    private var notBefore = Instant.zero
    /// The earliest time at which the coordinator may have removed this member.
    private var sessionEndsAt = Instant.zero

    public init(_ configuration: Configuration) { self.configuration = configuration }

    /// Returns the URL of the writer, or nil if there is none or this instance is not a member of the group.
    public func writerURL(at now: Instant) -> String? { now < sessionEndsAt ? electedURL : nil }

    /// The time of the next call of `advance`, or nil while a request is in flight.
    public var nextDeadline: Instant? { sentAt == nil ? notBefore : nil }

    /// Returns the group request that the driver must send now, or nil if no request is due.
    public mutating func advance(now: Instant) -> Effect? {
        guard sentAt == nil, now >= notBefore else { return nil }
        sentAt = now
        guard coordinator != nil else { return .findCoordinator }
        switch state {
        case .unjoined:
            let metadata = JSONValue(fields: [
                "url": .string(configuration.url), "eligible": .bool(configuration.isEligible),
                "writer": .bool(electedURL == configuration.url),
            ])
            return .join(metadata: SharedBytes(utf8: metadata.text()))
        case .joined(let members, let assignment):
            return .sync(members: members, assignment: assignment)
        case .stable: return .heartbeat
        }
    }

    /// Handles the result of `findCoordinator`, which is nil after a failure.
    public mutating func coordinatorFound(_ found: Endpoint?, now: Instant) {
        (coordinator, sentAt) = (found, nil)
        if found == nil { notBefore = now + Self.retryBackoff }
    }

    /// Handles a successful JoinGroup response. The group's leader receives `members` and chooses the writer: the
    /// previous writer if possible, and otherwise the eligible member with the lowest URL.
    public mutating func joined(
        as id: Identifier, generation: Int32, members: [(id: Identifier, metadata: SharedBytes)]
    ) {
        (memberID, self.generation, sentAt) = (id, generation, nil)
        let candidates = members.compactMap { member -> (Int, String)? in
            guard let json = JSONValue(bytes: member.metadata), json["eligible"]?.bool == true
            else {
                return nil
            }
            return json["url"]?.string.map { (json["writer"]?.bool == true ? 0 : 1, $0) }
        }
        state = .joined(
            members: members.map(\.id),
            assignment: SharedBytes(utf8: candidates.min(by: <)?.1 ?? ""))
    }

    public mutating func synced(assignment: SharedBytes, now: Instant) {
        (state, lastError) = (.stable, nil)
        electedURL = assignment.isEmpty ? nil : assignment.utf8
        heartbeatSucceeded(now: now)
    }

    public mutating func heartbeatSucceeded(now: Instant) {
        sessionEndsAt = (sentAt.take() ?? now) + configuration.sessionTimeout
        notBefore = now + configuration.heartbeatInterval
    }

    /// Handles a failed request. `code` is nil if no valid response arrived.
    ///
    /// - Parameter assignedID: The member ID of a JoinGroup response.
    public mutating func requestFailed(
        _ code: ErrorCode?, assignedID: Identifier = "", now: Instant
    ) {
        sentAt = nil
        switch code {
        case .memberIdRequired?: (memberID, state) = (assignedID, .unjoined)
        case .rebalanceInProgress?: state = .unjoined
        case .illegalGeneration?: (state, electedURL) = (.unjoined, nil)
        case .unknownMemberId?: (state, electedURL, memberID) = (.unjoined, nil, "")
        case .inconsistentGroupProtocol?, .fencedInstanceId?, .groupAuthorizationFailed?,
            .invalidSessionTimeout?:
            (state, electedURL, memberID, lastError) = (.unjoined, nil, "", code)
            notBefore = now + configuration.heartbeatInterval
        default:
            if case .stable = state {} else { state = .unjoined }
            (coordinator, notBefore) = (nil, now + Self.retryBackoff)
        }
    }
}
