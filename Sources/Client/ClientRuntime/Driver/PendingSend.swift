internal import ClientCore

/// A record to produce, while it is being passed from the calling task to the producer's event loop.
struct PendingSend: Sendable {
    /// A callback that receives the result of sending a record.
    typealias Completion = @Sendable (Result<RecordMetadata, ClientError>) -> Void

    let record: ProducerRecord
    /// Called once the record has been appended to the buffer or has failed.
    var onAppended: (@Sendable () -> Void)?
    let completion: Completion
}
