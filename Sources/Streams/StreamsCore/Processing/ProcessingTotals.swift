/// The record and byte counts of a task, a thread or an instance.
public struct ProcessingTotals: Hashable, Sendable {
    /// The number of input records that were processed.
    public var processedRecords = 0
    /// The total size in bytes of the keys and values of the processed input records.
    public var consumedBytes = 0
    /// The number of output, changelog and dead-letter records, including the records of aborted transactions.
    public var producedRecords = 0
    /// The total size in bytes of the keys and values of the produced records.
    public var producedBytes = 0
    /// The number of records that were late or invalid, or that an error handler skipped.
    public var droppedRecords = 0
    /// The number of records that were sent to dead-letter topics.
    public var deadLetters = 0
    /// The number of times that a punctuation callback was called.
    public var punctuations = 0
    /// The number of records that a task processed while another of its input partitions had no buffered records.
    public var enforcedProcessing = 0
    /// The number of changelog records that were applied to stores.
    public var restoredRecords = 0

    package init() {}

    package mutating func add(_ other: ProcessingTotals) {
        processedRecords += other.processedRecords
        consumedBytes += other.consumedBytes
        producedRecords += other.producedRecords
        producedBytes += other.producedBytes
        droppedRecords += other.droppedRecords
        deadLetters += other.deadLetters
        punctuations += other.punctuations
        enforcedProcessing += other.enforcedProcessing
        restoredRecords += other.restoredRecords
    }
}
