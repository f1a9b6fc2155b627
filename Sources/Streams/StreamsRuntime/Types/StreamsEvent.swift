public import StreamsCore

/// The life cycle state of an application instance (Kafka's `KafkaStreams.State`).
///
///     created → rebalancing ⇄ running → stopping → stopped or failed
public enum ApplicationState: String, Hashable, Sendable {
    case created
    /// A thread is waiting for its assignment, or is opening or restoring an active task.
    case rebalancing
    case running
    case stopping
    case stopped
    case failed
}

/// The progress of one task in one changelog partition.
public struct ChangelogProgress: Hashable, Sendable {
    public let task: StreamTaskID
    public let store: String
    public let topic: String
    public let partition: Int32
    /// The next offset to apply, or nil if reading starts at the beginning.
    public let offset: Int64?
    /// The offset at which the store is up to date, or nil if it is not known yet.
    public let endOffset: Int64?
    /// The number of records that the task has applied since it was opened.
    public let restoredRecords: Int

    /// The number of offsets that remain, or nil if it is not known yet.
    public var lag: Int64? { endOffset.map { max($0 - (offset ?? 0), 0) } }
}

/// A notification from a running application. It replaces Kafka's state, restore and standby listeners.
public enum StreamsEvent: Hashable, Sendable {
    case stateChanged(from: ApplicationState, to: ApplicationState)
    /// An active or global task has found the end of a changelog, and restores up to it.
    case restoreStarted(ChangelogProgress)
    case batchRestored(ChangelogProgress)
    case restoreCompleted(ChangelogProgress)
    /// The task was closed before its restoration was complete.
    case restoreSuspended(ChangelogProgress)
    case standbyStarted(ChangelogProgress)
    case standbyUpdated(ChangelogProgress)
    /// The standby task was closed, or was promoted to an active task.
    case standbySuspended(ChangelogProgress)
}

/// The severity of a log message.
public enum StreamsLogLevel: String, Hashable, Sendable {
    case info, warning, error
}

/// A failure of an application that does not belong to one record.
public struct ApplicationError: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Kind: Hashable, Sendable {
        case invalidConfiguration
        /// The method is not allowed in the application's current state.
        case invalidState
        /// The state directory is locked, corrupt or not writable.
        case stateDirectory
        /// The topology no longer uses some of the application's state.
        case orphanedState
        case missingTopics
        /// Topics that must be copartitioned have different partition counts.
        case incorrectlyPartitionedTopics
        /// An input has no valid offset, and its reset policy is `fail`.
        case invalidOffset
        /// A broker rejected a request, or sent corrupt data.
        case broker
        case timedOut
        /// Another instance requested that the whole application stop.
        case shutdownRequested
    }

    public let kind: Kind
    public let description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
