public import StreamsCore

/// The options of an interactive query, which set its timeout and how stale its result may be (KIP-535, KIP-796).
public struct QueryOptions: Hashable, Sendable {
    /// Whether a standby task or an active task that is still restoring may serve the query.
    public var allowsStaleReads: Bool
    /// The largest changelog lag, in offsets, that a task may have to serve a stale read. If nil, any lag is allowed.
    public var maxLag: Int64?
    /// The positions of input records that the task must have processed before it serves the query. Only a running
    /// active task can satisfy this bound. The query ignores positions in partitions that the task does not read.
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
    /// The partition of the store that the query read, or -1 for a global store.
    public let partition: Int32
    /// True if a standby task or a restoring task served the query, so that the value may be out of date.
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
        /// This instance does not host the partition. Find the key's host with `locate`, and query that host.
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
    /// A message that states why the query failed and what the caller can do.
    public let description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}

/// The partition of a key, and the instances that host the partition (Kafka's `KeyQueryMetadata`).
public struct KeyLocation: Hashable, Sendable {
    /// The partition that contains the key, or -1 for a global store.
    public let partition: Int32
    /// The host of the active task. The value is nil during a rebalance, or if the active task's instance has no
    /// `application.server`.
    public let activeHost: HostInfo?
    /// The hosts that have a standby or warm-up task for the partition.
    public let standbyHosts: [HostInfo]

    package init(partition: Int32, activeHost: HostInfo?, standbyHosts: [HostInfo]) {
        self.partition = partition
        self.activeHost = activeHost
        self.standbyHosts = standbyHosts
    }
}
