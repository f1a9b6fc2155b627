/// A connector that copies data from an external system into Kafka.
public protocol SourceConnector: Connector {
    /// Creates and starts a task. This method runs on the task's thread, so it may block.
    ///
    /// - Throws: A ``ConnectError`` that describes the failure.
    static func makeTask(config: Config, context: any SourceTaskContext) throws(ConnectError)
        -> any SourceTask

    /// True if tasks resume exactly after a stored offset. `exactly.once.support=required` requires this (KIP-618).
    var supportsExactlyOnce: Bool { get }
    /// True if tasks end their own transactions, which the setting `transaction.boundary=connector` requires.
    var canDefineTransactionBoundaries: Bool { get }

    /// Checks the offsets that a user is about to store for a stopped connector (KIP-875). A nil offset is a reset.
    ///
    /// - Returns: true if the connector has validated the offsets and updated any offsets that it keeps in the external
    ///   system.
    /// - Throws: an error to reject the request.
    func alterOffsets(_ offsets: [SourcePartition: SourceOffset?]) throws(ConnectError) -> Bool
}

extension SourceConnector {
    /// The default value is false.
    public var supportsExactlyOnce: Bool { false }
    /// The default value is false.
    public var canDefineTransactionBoundaries: Bool { false }
    /// The default implementation accepts all offsets without validation, and returns false.
    ///
    /// - Throws: No error.
    public func alterOffsets(_ offsets: [SourcePartition: SourceOffset?]) throws(ConnectError)
        -> Bool
    { false }
}

/// A task that reads from an external system. The worker makes all calls on the task's own thread, one at a time.
public protocol SourceTask: AnyObject {
    /// Returns the next records. If no records are available, the method should block for at most about 500 ms and
    /// return an empty array, because the worker commits, pauses and stops only between calls. After a retriable error,
    /// the worker retries with backoff.
    ///
    /// - Throws: An error of the kind `retriable` for a temporary failure. Any other error fails the task.
    func poll() throws(ConnectError) -> [SourceRecord]

    /// Keeps the task's connections alive. The worker calls this method about once a second while it cannot call
    /// `poll`, because the task is paused or Kafka is not accepting records.
    ///
    /// - Throws: A ``ConnectError`` that describes the failure.
    func keepAlive() throws(ConnectError)

    /// Called after the worker has stored `offsets` durably. Kafka has all records up to these offsets, so the task may
    /// release the records in the source system.
    ///
    /// - Throws: A ``ConnectError`` that describes the failure.
    func commit(_ offsets: [SourcePartition: SourceOffset]) throws(ConnectError)

    /// Whether the worker calls `commitRecord`. The worker reads this property once, and frees records earlier if the
    /// value is false.
    var needsRecordCommits: Bool { get }
    /// Called for each record that Kafka has acknowledged. `position` is nil if the record was filtered or skipped.
    ///
    /// - Throws: A ``ConnectError`` that describes the failure.
    func commitRecord(_ record: SourceRecord, position: RecordPosition?) throws(ConnectError)

    /// Releases the task's resources. The worker makes this call last, after the final `commit` or after a failure.
    func stop()
}

extension SourceTask {
    /// The default implementation does nothing.
    ///
    /// - Throws: No error.
    public func keepAlive() throws(ConnectError) {}
    /// The default implementation does nothing.
    ///
    /// - Throws: No error.
    public func commit(_ offsets: [SourcePartition: SourceOffset]) throws(ConnectError) {}
    /// The default value is false.
    public var needsRecordCommits: Bool { false }
    /// The default implementation does nothing.
    ///
    /// - Throws: No error.
    public func commitRecord(_ record: SourceRecord, position: RecordPosition?) throws(ConnectError)
    {}
}

/// The services that the worker provides to a source task.
public protocol SourceTaskContext: TaskContext {
    /// Returns the stored source offsets of `partitions`, omitting partitions that have no offset. The call blocks
    /// until the worker has read the latest offsets.
    ///
    /// - Throws: ``ConnectError`` if the offsets cannot be read, or if an interruption is requested.
    func offsets(for partitions: [SourcePartition]) throws(ConnectError) -> [SourcePartition:
        SourceOffset]
    /// The interface with which the task ends its transactions. It is nil unless exactly-once support is enabled with
    /// `transaction.boundary=connector`.
    var transactions: (any TransactionContext)? { get }
}

extension SourceTaskContext {
    /// Returns the stored offset of one partition, or nil if it has none.
    ///
    /// - Throws: ``ConnectError`` if the offsets cannot be read, or if an interruption is requested.
    public func offset(for partition: SourcePartition) throws(ConnectError) -> SourceOffset? {
        try offsets(for: [partition])[partition]
    }
}

/// A source task's control over the boundaries of its Kafka transactions (KIP-618). The task calls these methods during
/// `poll`.
///
/// An index refers to the array that the current `poll` returns. A nil index means the end of that array, even if the
/// array is empty.
public protocol TransactionContext: AnyObject {
    /// Commits the transaction after the record at `index`.
    func commitTransaction(afterRecordAt index: Int?)
    /// Aborts the transaction after the record at `index`.
    func abortTransaction(afterRecordAt index: Int?)
}
