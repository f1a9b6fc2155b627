internal import Configuration
internal import Controller
internal import Model
internal import ServerCore
internal import Telemetry

/// Tracks whether another process uses this broker's ID (docs/design/replication.md). The monitor reports such a
/// conflict in the server log, in a metric and in DescribeCluster responses.
///
/// Use the monitor only on the quorum loop.
struct BrokerIDConflictMonitor {
    /// How long registrations must be rejected before the broker reports a conflict that the controller has not
    /// confirmed, as with an Apache Kafka controller. This exceeds Kafka's default session timeout.
    static let unconfirmedReportDelay = Duration.seconds(12)
    /// The interval between the registration attempts of a duplicate. The attempts keep the conflict visible.
    static let duplicateRetryInterval = Duration.seconds(1)
    /// The message with which a duplicate logs the conflict, and exits when its registration times out.
    static let duplicateMessage =
        "Another running broker has the same node.id, so this process cannot join the cluster. Give "
        + "this node its own node.id and newly formatted log directories. To replace the other "
        + "broker instead, stop that broker and then restart this process."

    /// The ID of this process.
    let processID: UUID
    /// True once the controller has confirmed that this process duplicates a running broker. A duplicate never
    /// registers, because it would take the ID over whenever the original broker restarts.
    private(set) var isDuplicate = false
    /// The IDs of the rejected processes that the next heartbeat echoes, to prove that this process is still running.
    private(set) var processIDsToEcho: [UUID] = []
    private let node: Node
    private let gauge: Gauge
    private var rejectedSince: Instant?
    private var hasConflict = false {
        didSet { gauge.set(hasConflict ? 1 : 0) }
    }

    init(processID: UUID, node: Node) {
        self.processID = processID
        self.node = node
        gauge = node.metrics.gauge(MetricCatalog.brokerIDConflict)
    }

    /// Handles DUPLICATE_BROKER_REGISTRATION.
    ///
    /// - Parameter isConfirmed: True if the controller has found that the registered broker is running.
    mutating func registrationRejected(isConfirmed: Bool, now: Instant) {
        let since = rejectedSince ?? now
        rejectedSince = since
        let broker = node.configuration.nodeID.rawValue
        if isConfirmed, !isDuplicate {
            (isDuplicate, hasConflict) = (true, true)
            node.log.error("duplicateBrokerID", ["broker": broker, "cause": Self.duplicateMessage])
        } else if !hasConflict, now - since >= Self.unconfirmedReportDelay {
            hasConflict = true
            let cause =
                "Another process is registered with this node.id and may be running. Check that "
                + "each broker has its own node.id."
            node.log.warn("duplicateBrokerID", ["broker": broker, "cause": cause])
        }
    }

    mutating func registered() { (rejectedSince, hasConflict) = (nil, false) }

    /// Handles the rejected processes that a heartbeat response lists. The list may include this process, if its own
    /// first attempts were rejected.
    mutating func heartbeatSucceeded(listing rejected: [RejectedProcess]) {
        let broker = node.configuration.nodeID
        let others = rejected.filter { $0.processID != processID }
        processIDsToEcho = others.filter { $0.broker == broker }.map(\.processID)
        let addresses = Dictionary(
            others.filter(\.isDuplicate).map { ($0.broker, $0.address) },
            uniquingKeysWith: { first, _ in first })
        node.duplicateBrokerAddresses = addresses
        guard hasConflict != (addresses[broker] != nil) else { return }
        hasConflict.toggle()
        guard let address = addresses[broker] else {
            return node.log.info("duplicateBrokerStopped", ["broker": broker.rawValue])
        }
        let cause =
            "A second process tries to register with this broker's node.id. The controller rejects "
            + "that process. Stop it, or give it its own node.id."
        node.log.error(
            "duplicateBrokerID", ["broker": broker.rawValue, "duplicate": address, "cause": cause])
    }
}
