public import StreamsCore

/// The freshness that an interactive query requires (KIP-535, KIP-796).
public struct QueryOptions: Hashable, Sendable {
    /// Whether a standby task or an active task that is still restoring may serve the query.
    public var allowsStaleReads: Bool
    /// The largest changelog lag, in offsets, at which a stale read is served. A nil limit accepts any lag.
    public var maxLag: Int64?
    /// Input records whose effects the result must include. Only a running active task can satisfy a bound. A bound on
    /// a partition that the task does not read is ignored.
    public var positionBound: [InputPosition]
    /// The time for which the query waits for a busy processing thread.
    public var timeout: Duration

    /// Creates query options. By default, only a running active task serves the query.
    public init(
        allowsStaleReads: Bool = false, maxLag: Int64? = nil, positionBound: [InputPosition] = [],
        timeout: Duration = .seconds(30)
    ) {
        self.allowsStaleReads = allowsStaleReads
        self.maxLag = maxLag
        self.positionBound = positionBound
        self.timeout = timeout
    }
}

/// The result of a query on one partition of a store.
public struct QueryResult<Value: Sendable>: Sendable {
    /// The value that the query read from the store.
    public let value: Value
    /// The partition, or -1 for a global store.
    public let partition: Int32
    /// True if the task is a standby or is still restoring.
    public let isStale: Bool
    /// The last input offsets that the result reflects. The list is empty for a stale read and for a global store.
    public let position: [InputPosition]
}

/// An error that reports why an interactive query could not be served.
public struct QueryError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The category of a query failure, which determines whether a retry can succeed.
    public enum Kind: Hashable, Sendable {
        /// The topology has no store with this name and type.
        case unknownStore
        /// The application is not running, or has not loaded its metadata yet.
        case notRunning
        /// This instance does not have the partition. Locate the key, and query its host.
        case notPresent
        /// The local task is a standby, and the query does not allow stale reads.
        case standby
        /// The store is restoring, and the query does not allow stale reads. Retry later.
        case restoring
        /// The store has not reached the position bound, or its lag is too large. Retry later.
        case notUpToBound
        /// The task's thread did not run the query within ``QueryOptions/timeout``.
        case timedOut
    }

    /// The category of the failure.
    public let kind: Kind
    /// The reason why the query failed, and what to do.
    public let description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}

/// The partition of a key and the instances that have it (Kafka's `KeyQueryMetadata`).
public struct KeyLocation: Hashable, Sendable {
    /// The partition that contains the key, or -1 for a global store.
    public let partition: Int32
    /// The host of the active task. The value is nil during a rebalance, or if the active task's instance has no
    /// `application.server`.
    public let activeHost: HostInfo?
    /// The hosts that have a standby task for the partition.
    public let standbyHosts: [HostInfo]

    package init(partition: Int32, activeHost: HostInfo?, standbyHosts: [HostInfo]) {
        self.partition = partition
        self.activeHost = activeHost
        self.standbyHosts = standbyHosts
    }
}
