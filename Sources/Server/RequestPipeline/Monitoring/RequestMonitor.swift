internal import Bytes
internal import Configuration
internal import Health
internal import Model
internal import Ports
internal import ServerCore
private import Synchronization
internal import Telemetry
internal import Wire

/// Monitors the responses that the broker sends on the client connections of one event loop.
///
/// The monitor logs recurring request failures and writes the audit log. It also reports failed requests and blocked
/// clients to the health checks. Its methods are thread-safe.
package final class RequestMonitor: Sendable {
    /// The properties of a request that the monitor logs.
    struct Request {
        let header: RequestHeader
        let body: SharedBytes
        let principal: Identifier
        let peer: String
        let listener: String
        let receivedAt: Instant
    }

    /// How long an error must keep recurring before the monitor logs the error.
    static let errorDurationMin = Duration.seconds(10)
    /// How long a consumer must be blocked before the monitor logs the problem. A consumer is blocked if it stays at
    /// one offset although the log has later records.
    static let waitDurationMin = Duration.seconds(30)

    /// The APIs that producers and consumers depend on, in addition to those in `coordinatorAPIs`.
    private static let applicationAPIs: Set<ApiKey> = [
        .produce, .fetch, .metadata, .findCoordinator, .heartbeat, .shareFetch, .shareAcknowledge,
    ]

    /// The error codes that the health checks count as an unavailable coordinator.
    private static let coordinatorErrors: Set<ErrorCode> = [
        .coordinatorNotAvailable, .coordinatorLoadInProgress,
    ]

    /// The error codes with which a controller responds to a node that has missed an election of the quorum.
    private static let electionErrors: Set<ErrorCode> = [
        .notController, .notLeaderOrFollower, .fencedLeaderEpoch, .unknownLeaderEpoch,
    ]

    /// The APIs that fail with UNKNOWN_SERVER_ERROR if a coordinator cannot write to its log.
    private static let coordinatorAPIs: Set<ApiKey> = [
        .joinGroup, .syncGroup, .offsetCommit, .consumerGroupHeartbeat, .shareGroupHeartbeat,
        .streamsGroupHeartbeat, .initProducerId, .addPartitionsToTxn, .addOffsetsToTxn,
        .txnOffsetCommit, .endTxn,
    ]

    private static func isCoordinatorFailure(_ error: ErrorCode, of api: ApiKey) -> Bool {
        coordinatorErrors.contains(error)
            || error == .unknownServerError && coordinatorAPIs.contains(api)
    }

    /// Returns true if `error` is not a failure. This applies to errors that are normal steps of a protocol, such as
    /// REBALANCE_IN_PROGRESS. It also applies to the errors which report that ACLs or delegation tokens are disabled,
    /// because a tool has no other way to find out whether a cluster has these features.
    private static func isExpected(_ error: ErrorCode, of api: ApiKey) -> Bool {
        ErrorCode.protocolSteps.contains(error)
            || api == .describeAcls && error == .securityDisabled
            || api == .describeDelegationToken && error == .delegationTokenAuthDisabled
    }

    private let log: Log
    private let health: NodeHealth
    private let isAuditEnabled: Bool
    private let loop: any EventLoop
    private let detector = Mutex(RepeatedFailureDetector())

    init(_ context: ShardContext) {
        (log, health) = (context.node.log, context.node.health)
        isAuditEnabled = context.node.configuration.settings.flag("audit.log.enable")
        loop = context.loop
    }

    /// Records the outcome of a request.
    ///
    /// - Parameters:
    ///   - errors: The errors in the response, or nil if the node has closed the connection instead of responding.
    ///   - isFromNode: True if another node sent the request. That node logs its own failures.
    func requestCompleted(
        _ request: @autoclosure () -> Request, errors: ResponseErrors?, api: ApiKey,
        isFromNode: Bool
    ) {
        if isAuditEnabled, AuditedActions.covers(api) { audit(request(), errors: errors) }
        guard let errors, errors.count > 0, !isFromNode else { return }
        // Ignore failed fetches of the metadata log. Only nodes send them, and they fail while the nodes search for the
        // quorum leader. The health checks of the quorum already report a missing leader.
        if api == .fetch, errors.entries.first?.resource == "\(TopicPartition.metadata)" { return }
        // Ignore the other errors with which nodes learn of an election too. The retry succeeds on another controller,
        // so every attempt that this node counts would be a failure.
        if api != .fetch, api.isInternalControllerRequest,
            errors.entries.allSatisfy({ Self.electionErrors.contains($0.code) })
        {
            return
        }
        let request = request()
        if let entry = errors.entries.first(where: { Self.isCoordinatorFailure($0.code, of: api) })
        {
            // Omit the group ID and the transactional ID from the health report. A user who reads the report may lack
            // the Describe permission for these IDs.
            health.withRequestFailures {
                $0.recordCoordinatorFailure(
                    cause: "\(api) fails with \(entry.code.name)", at: loop.clock)
            }
        } else if let failure = Self.failure(of: request, errors) {
            health.withSustainedFailures { $0.record(failure, at: loop.clock) }
        }
        for entry in errors.entries where !Self.isExpected(entry.code, of: api) {
            let key = RepeatedFailureDetector.Key(
                api: api, error: entry.code, resource: entry.resource)
            record(
                key, of: request, durationMin: Self.errorDurationMin, event: "clientRequestsFailing"
            ) {
                entry.message ?? Self.usualCause(of: entry.code)
            }
        }
    }

    /// Converts the errors of a response into a failure for the health checks. Returns nil if the health checks ignore
    /// these errors.
    private static func failure(of request: Request, _ errors: ResponseErrors) -> Failure? {
        let api = request.header.apiKey
        let entry =
            errors.entries.first { $0.code.failureOrigin == .unknown }
            ?? errors.entries.first { $0.code.failureOrigin == .client }
        let affectsApplications = applicationAPIs.contains(api) || coordinatorAPIs.contains(api)
        guard let entry, let origin = entry.code.failureOrigin,
            affectsApplications || origin != .client
        else { return nil }
        // Omit a coordinator's error message, because it can name a group or a transaction that not every user may
        // describe.
        let message = coordinatorAPIs.contains(api) || api == .findCoordinator ? nil : entry.message
        let detail = (message ?? usualCause(of: entry.code)).map { " (\($0))" } ?? ""
        var failure = Failure(.api, "\(api)", origin: origin, cause: entry.code.name + detail)
        failure.host = PeerAddress.host(of: request.peer)
        failure.affectsApplications = affectsApplications
        // For Metadata requests, a high failure rate does not prove an outage. Healthy clients rarely request metadata,
        // so a single failing client can dominate the rate. Record the listener on which the request arrived. The
        // health check reports an outage only if this listener has stopped serving other clients too.
        if api == .metadata { failure.listener = request.listener }
        return failure
    }

    /// Records that a consumer is blocked. Its fetch was empty, because it is not yet allowed to read the remaining
    /// records of `partition`.
    ///
    /// - Parameter offset: The offset up to which the consumer is allowed to read.
    func consumerWaited(_ request: Request, partition: String, offset: Offset, cause: String) {
        let key = RepeatedFailureDetector.Key(
            api: .fetch, error: .none, resource: "\(partition)@\(offset.rawValue)")
        record(key, of: request, durationMin: Self.waitDurationMin, event: "consumerBlocked") {
            cause
        }
    }

    /// Records that a client has exceeded the quota named `quota`, and is throttled for the duration `length`.
    ///
    /// If `length` is at least `blockingThrottleTime`, the monitor logs a warning immediately. Shorter delays are
    /// logged only if they keep recurring.
    func clientThrottled(_ request: Request, for length: Duration, by quota: String) {
        let (api, event) = (request.header.apiKey, "clientThrottled")
        func cause() -> String {
            "The quota \(quota) delays the client of \(request.principal) by \(length.rounded)."
        }
        guard length >= RequestFailureTracker.blockingThrottleTime else {
            let key = RepeatedFailureDetector.Key(api: api, error: .none, resource: "")
            return record(
                key, of: request, durationMin: Self.waitDurationMin, event: event, cause: cause)
        }
        // Omit the user and the client ID from the health report. A user who may read the health report does not
        // necessarily have the permission to describe quotas.
        health.withRequestFailures {
            $0.recordThrottle(of: length, cause: "the client has exceeded \(quota)", at: loop.clock)
        }
        log.write(
            .warn, event, peer: quota,
            [
                "request": api, "client": request.header.clientID ?? "", "peer": request.peer,
                "cause": cause(), "remedy": Remedy.raiseQuota,
            ])
    }

    private func record(
        _ key: RepeatedFailureDetector.Key, of request: Request, durationMin: Duration,
        event: String,
        cause: () -> String?
    ) {
        let now = loop.clock
        let report = detector.withLock {
            $0.record(key, receivedAt: request.receivedAt, now: now, durationMin: durationMin)
        }
        guard let report else { return }
        var fields: LogFields = ["request": key.api]
        if key.error != .none { fields.append("error", key.error) }
        if !key.resource.isEmpty { fields.append("resource", key.resource) }
        fields.append("count", report.count)
        fields.append("duration", report.duration)
        fields.append("client", request.header.clientID ?? "")
        fields.append("peer", request.peer)
        if let cause = cause() { fields.append("cause", cause) }
        // The logger limits the rate of warnings separately for each value of the `peer` argument. Pass only the API
        // and the error as that value, and leave out the affected resource (such as a partition). Otherwise, one fault
        // that affects many partitions would log a warning for each partition.
        log.write(.warn, event, peer: "\(key.api) \(key.error)", fields)
    }

    private func audit(_ request: Request, errors: ResponseErrors?) {
        let result = errors.map { $0.count == 0 ? "ok" : "failed" } ?? "unknown"
        for action in AuditedActions.describe(request.header, body: request.body) {
            var fields: LogFields = [
                "principal": request.principal, "peer": request.peer, "listener": request.listener,
                "client": request.header.clientID ?? "", "request": request.header.apiKey,
                "correlationId": request.header.correlationID, "action": action, "result": result,
            ]
            if let errors, errors.count > 0 { fields.append("errors", Self.summary(of: errors)) }
            log.writeAtAnyLevel(.info, "adminRequest", fields)
        }
    }

    private static func summary(of errors: ResponseErrors) -> String {
        let listed = errors.entries.map {
            $0.path.isEmpty ? "\($0.code)" : "\($0.resource): \($0.code)"
        }
        let omitted = errors.count - listed.count
        return listed.joined(separator: ", ") + (omitted > 0 ? " and \(omitted) more" : "")
    }

    /// Returns the usual cause of an error, for a response without an error message. Returns nil if the error's name
    /// already states the cause.
    private static func usualCause(of error: ErrorCode) -> String? {
        switch error {
        case .kafkaStorageError:
            "The partition's log directory is full, stalled or offline, or a local or remote segment is unreadable."
        case .notEnoughReplicas, .notEnoughReplicasAfterAppend:
            "The partition has fewer in-sync replicas than min.insync.replicas."
        case .notLeaderOrFollower, .leaderNotAvailable:
            "The partition has no leader, or the client does not reach the leader's advertised address."
        case .requestTimedOut:
            "An in-sync replica, a disk or the controller has not responded in time."
        case .coordinatorNotAvailable, .notCoordinator:
            "The coordinator's partition has no leader, has too few in-sync replicas, or cannot be created."
        case .unknownTopicOrPartition, .unknownTopicId: "The topic or the partition does not exist."
        default: nil
        }
    }
}

extension ResponseErrors.Entry {
    /// The maximum number of characters of a name in `resource`. The limit is needed because clients choose the names.
    private static let nameLengthMax = 255

    /// The resource as text, such as `orders-3`.
    fileprivate var resource: String {
        path.map { String($0.unicodeScalars.prefix(Self.nameLengthMax)) }.joined(separator: "-")
    }
}
