/// A connector that copies data from Kafka into an external system.
public protocol SinkConnector: Connector {
    /// Creates and starts a task. This method runs on the task's thread, so it may block.
    ///
    /// - Throws: An error that fails the task.
    static func makeTask(config: Config, context: any SinkTaskContext) throws(ConnectError)
        -> any SinkTask

    /// Checks the offsets that a user is about to commit for a stopped connector (KIP-875). A nil offset is a reset.
    ///
    /// - Returns: true if the connector has validated the offsets and updated any offsets that it keeps in the external
    ///   system.
    /// - Throws: an error to reject the request.
    func alterOffsets(_ offsets: [SinkPartition: Int64?]) throws(ConnectError) -> Bool
}

extension SinkConnector {
    /// The default implementation returns false, because the connector keeps no offsets in the external system.
    ///
    /// - Throws: No error.
    public func alterOffsets(_ offsets: [SinkPartition: Int64?]) throws(ConnectError) -> Bool {
        false
    }
}

/// A task that writes to an external system. The worker makes all calls on the task's own thread, one at a time.
public protocol SinkTask: AnyObject {
    /// Called with newly assigned partitions, before `put` receives any of their records.
    ///
    /// - Throws: An error that fails the task.
    func open(_ partitions: [SinkPartition]) throws(ConnectError)

    /// Writes or buffers records. The worker also calls this method with no records about once a second, for time-based
    /// work. After a retriable error, the worker waits and passes the same records again.
    ///
    /// - Throws: An error of the kind `retriable` for a temporary failure. Any other error fails the task.
    func put(_ records: [SinkRecord]) throws(ConnectError)

    /// Returns the offsets that are safe to commit. Each offset identifies the next record to consume.
    ///
    /// The default implementation returns `current`, which is correct if `put` does not buffer. The worker commits
    /// nothing for a partition that the result omits. After a retriable error, the worker rewinds the consumer to the
    /// last committed offsets.
    ///
    /// - Parameter current: the position after the last consumed record of each partition that is being committed.
    /// - Throws: An error of the kind `retriable` for a temporary failure. Any other error fails the task.
    func preCommit(_ current: [SinkPartition: Int64]) throws(ConnectError) -> [SinkPartition: Int64]

    /// Called when partitions are revoked or lost. The task must discard its buffered records of these partitions. For
    /// revoked partitions, the worker calls `preCommit` first.
    ///
    /// - Throws: An error that fails the task.
    func close(_ partitions: [SinkPartition]) throws(ConnectError)

    /// Releases the task's resources. The worker makes this call last, also after a failure.
    func stop()
}

extension SinkTask {
    /// The default implementation does nothing.
    ///
    /// - Throws: No error.
    public func open(_ partitions: [SinkPartition]) throws(ConnectError) {}
    /// The default implementation returns `current`.
    ///
    /// - Throws: No error.
    public func preCommit(_ current: [SinkPartition: Int64]) throws(ConnectError) -> [SinkPartition:
        Int64]
    { current }
    /// The default implementation does nothing.
    ///
    /// - Throws: No error.
    public func close(_ partitions: [SinkPartition]) throws(ConnectError) {}
}

/// The services that the worker provides to a sink task. Requests take effect when the task's current call returns.
public protocol SinkTaskContext: TaskContext {
    /// The partitions that the task consumes.
    var assignment: [SinkPartition] { get }
    /// The destination of records that the task cannot write. The reporter is nil unless a dead-letter topic or error
    /// logging is configured (KIP-610).
    var errantRecordReporter: (any ErrantRecordReporter)? { get }

    /// Returns the partition's current end offset. The call blocks until a broker responds.
    ///
    /// - Throws: ``ConnectError`` if the offset cannot be fetched, or if an interruption is requested.
    func endOffset(of partition: SinkPartition) throws(ConnectError) -> Int64

    /// Moves the consumer to these offsets. A sink that stores offsets with its data calls this method in `open`.
    func seek(to offsets: [SinkPartition: Int64])
    /// Stops fetching records from these partitions until the task calls `resume`.
    func pause(_ partitions: [SinkPartition])
    /// Resumes fetching records from partitions that the task has paused.
    func resume(_ partitions: [SinkPartition])
    /// Sets the delay before the worker retries `put` after a retriable error.
    func setRetryBackoff(_ delay: Duration)
}

/// The destination of records that a sink task cannot write (KIP-610).
public protocol ErrantRecordReporter: AnyObject {
    /// Reports a record of the current `put` call. The worker commits the record's offset only after the record has
    /// been written to the dead-letter topic.
    ///
    /// - Throws: an error that the task must propagate, if `errors.tolerance` is `none`.
    func report(_ record: SinkRecord, error: ConnectError) throws(ConnectError)
}
