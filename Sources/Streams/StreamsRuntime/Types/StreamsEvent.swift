public import StreamsCore

/// The life cycle state of an application instance (Kafka's `KafkaStreams.State`).
///
///     created → rebalancing ⇄ running → stopping → stopped or failed
public enum ApplicationState: String, Hashable, Sendable {
    /// The instance has not been started yet.
    case created
    /// A thread is waiting for its assignment, or is opening or restoring an active task.
    case rebalancing
    /// All threads have their assignments, and all active tasks are running.
    case running
    /// The threads are committing and closing their tasks.
    case stopping
    /// The instance has shut down without an error.
    case stopped
    /// The instance has stopped because of an error.
    case failed
}

/// The progress that one task has made in restoring a store from one changelog partition.
public struct ChangelogProgress: Hashable, Sendable {
    /// The task that reads the changelog.
    public let task: StreamTaskID
    /// The name of the store to which the task applies the changelog.
    public let store: String
    /// The name of the changelog topic.
    public let topic: String
    /// The partition of the changelog topic.
    public let partition: Int32
    /// The next offset to apply, or nil if reading starts at the beginning.
    public let offset: Int64?
    /// The offset at which the store is up to date, or nil if it is not known yet.
    public let endOffset: Int64?
    /// The number of records that the task has applied since it was opened.
    public let restoredRecords: Int

    /// The number of changelog offsets that the task has not applied yet, or nil if the end offset is not known yet.
    public var lag: Int64? { endOffset.map { max($0 - (offset ?? 0), 0) } }
}

/// A notification from a running application. These events replace Kafka's state, restore and standby listeners.
public enum StreamsEvent: Hashable, Sendable {
    /// The instance has changed its life cycle state.
    case stateChanged(from: ApplicationState, to: ApplicationState)
    /// An active or global task has fetched the end offset of a changelog, and starts to restore up to that offset.
    case restoreStarted(ChangelogProgress)
    /// A restoring task has applied a batch of changelog records.
    case batchRestored(ChangelogProgress)
    /// An active or global task has restored a store up to the end of its changelog.
    case restoreCompleted(ChangelogProgress)
    /// The task was closed before its restoration was complete.
    case restoreSuspended(ChangelogProgress)
    /// A standby task has been opened and starts to read a changelog.
    case standbyStarted(ChangelogProgress)
    /// A standby task has applied a batch of changelog records.
    case standbyUpdated(ChangelogProgress)
    /// The standby task was closed, or was promoted to an active task.
    case standbySuspended(ChangelogProgress)
}

/// An application failure that no single record caused, such as a missing topic or an invalid setting.
public struct ApplicationError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The category of an application failure.
    public enum Kind: Hashable, Sendable {
        /// A setting has a value that is not allowed.
        case invalidConfiguration
        /// The method is not allowed in the application's current state.
        case invalidState
        /// The state directory is locked, corrupt or not writable.
        case stateDirectory
        /// The topology no longer uses some of the application's state.
        case orphanedState
        /// A source topic is missing, or an internal topic could not be created.
        case missingTopics
        /// Topics that must be copartitioned have different partition counts.
        case incorrectlyPartitionedTopics
        /// An input partition has no valid offset, and its offset reset policy is `fail`.
        case invalidOffset
        /// A broker rejected a request, or sent corrupt data.
        case broker
        /// A task, a commit or the shutdown did not finish within its time limit.
        case timedOut
        /// Another instance requested that the whole application stop.
        case shutdownRequested
    }

    /// The category of the failure.
    public let kind: Kind
    /// A message that states why the application failed and how to fix the problem.
    public let description: String

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
