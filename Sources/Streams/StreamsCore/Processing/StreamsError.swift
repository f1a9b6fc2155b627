public import Serialization

/// An error that occurred while a task handled a record. The error identifies the task, the processor and the input
/// record.
public struct StreamsError: Error, CustomStringConvertible {
    /// The processing step in which a task failed.
    public enum Kind: Hashable, Sendable {
        /// A source could not deserialize a record.
        case deserialization
        /// A record has a negative timestamp, or its timestamp extractor threw an error.
        case timestamp
        /// A processor or a punctuator threw an error.
        case processing
        /// A record could not be serialized or produced.
        case production
        /// A state store failed. `cause` is a `StateStoreError`.
        case state
        /// A processor could not be created or closed.
        case lifecycle
    }

    /// The processing step in which the task failed.
    public let kind: Kind
    /// The ID of the task that failed.
    public let taskID: StreamTaskID
    /// The name of the source, processor or sink, or nil if the failure occurred outside a node. For a changelog record
    /// that could not be produced, the value lists all processors that use the store, separated by " or ".
    public let processor: String?
    /// The position of the input record, or nil if no record was being processed, as in a punctuation.
    public let input: InputPosition?
    /// The error that the serde, processor, store or producer threw.
    public let cause: any Error

    package init(
        kind: Kind, taskID: StreamTaskID, processor: String? = nil, input: InputPosition? = nil,
        cause: any Error
    ) {
        self.kind = kind
        self.taskID = taskID
        self.processor = processor
        self.input = input
        self.cause = cause
    }

    /// A message with the task, the processor, the input position, the cause and a remedy.
    public var description: String {
        let (action, remedy) =
            switch kind {
            case .deserialization:
                (
                    "deserialize a record",
                    " Correct the serde, or set a deserialization error handler."
                )
            case .timestamp:
                ("extract a timestamp", " Use a timestamp extractor that accepts the record.")
            case .processing:
                ("process a record", " Correct the processor, or set a processing error handler.")
            case .production: ("produce a record", "")
            case .state: ("access its state", "")
            case .lifecycle: ("start or close", "")
            }
        let place =
            (processor.map { " in processor \($0)" } ?? "") + (input.map { " at \($0)" } ?? "")
        let reason = String(describing: cause)
        return
            "Task \(taskID) failed to \(action)\(place): \(reason)\(reason.hasSuffix(".") ? "" : ".")\(remedy)"
    }
}

/// An error that reports an invalid call of the Processor API, or a record that a processor cannot accept.
public struct ProcessorError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The reason why the call or the record was rejected.
    public let description: String

    package init(_ description: String) { self.description = description }
}

/// The serialized record that caused an error. The key and the value are nil if they are no longer available, as in a
/// punctuation or a cache flush. If the broker rejected an output record, this type holds that output record.
public struct FailedRecord: Hashable, Sendable {
    /// The serialized key, or nil if the key is null or no longer available.
    public var key: [UInt8]?
    /// The serialized value, or nil if the value is null or no longer available.
    public var value: [UInt8]?
    /// The record's timestamp in milliseconds since the Unix epoch.
    public var timestamp: Int64
    /// The record's headers.
    public var headers: [RecordHeader]

    /// Creates a serialized record, for example a custom dead letter.
    public init(key: [UInt8]?, value: [UInt8]?, timestamp: Int64, headers: [RecordHeader] = []) {
        self.key = key
        self.value = value
        self.timestamp = timestamp
        self.headers = headers
    }
}

/// A handler that decides whether a task skips a failed record or stops (KIP-161, KIP-210, KIP-1033).
public struct ErrorHandler: Sendable {
    /// The decision of an error handler about one failed record.
    public struct Response: Sendable {
        /// True if the task skips the failed record and continues, or false if the task stops.
        public var resumes: Bool
        /// The dead letters to produce (KIP-1034). If this is nil, the failed record goes to
        /// ``ProcessingOptions/deadLetterTopic``, provided that the option is set.
        public var deadLetters: [(topic: String, record: FailedRecord)]?

        /// Creates a response, optionally with custom dead letters.
        public init(resumes: Bool, deadLetters: [(topic: String, record: FailedRecord)]? = nil) {
            self.resumes = resumes
            self.deadLetters = deadLetters
        }

        /// The response that stops the task.
        public static let fail = Response(resumes: false)
        /// The response that skips the failed record.
        public static let resume = Response(resumes: true)
    }

    let handle: @Sendable (StreamsError, FailedRecord) -> Response

    /// Creates an error handler that calls `handle` on the processing thread for each failed record.
    public init(_ handle: @escaping @Sendable (StreamsError, FailedRecord) -> Response) {
        self.handle = handle
    }

    /// The handler that always stops the task.
    public static let fail = ErrorHandler { _, _ in .fail }
    /// The handler that always skips the record and counts it as dropped.
    public static let resume = ErrorHandler { _, _ in .resume }
}
