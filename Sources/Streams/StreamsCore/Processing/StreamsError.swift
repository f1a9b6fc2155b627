public import Serialization

/// A failure while a task handled a record, with the place at which it occurred.
public struct StreamsError: Error, CustomStringConvertible {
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

    public let kind: Kind
    public let taskID: StreamTaskID
    /// The name of the source, processor or sink, if the failure belongs to one.
    public let processor: String?
    /// The input record, or nil if none was being processed, as in a punctuation.
    public let input: InputPosition?
    public let cause: any Error

    package init(
        kind: Kind, taskID: StreamTaskID, processor: String?, input: InputPosition?,
        cause: any Error
    ) {
        self.kind = kind
        self.taskID = taskID
        self.processor = processor
        self.input = input
        self.cause = cause
    }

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

/// A use of the Processor API that is not valid, or a record that it does not accept.
public struct ProcessorError: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String

    package init(_ description: String) { self.description = description }
}

/// The record that caused an error, in serialized form. The key and the value are nil if they are no longer available,
/// as in a punctuation or a cache flush. For an error that the broker returned, this is the output record.
public struct FailedRecord: Hashable, Sendable {
    public var key: [UInt8]?
    public var value: [UInt8]?
    /// Milliseconds since the Unix epoch.
    public var timestamp: Int64
    public var headers: [RecordHeader]

    public init(key: [UInt8]?, value: [UInt8]?, timestamp: Int64, headers: [RecordHeader] = []) {
        self.key = key
        self.value = value
        self.timestamp = timestamp
        self.headers = headers
    }
}

/// The decision whether a task continues after an error (KIP-161, KIP-210, KIP-1033).
public struct ErrorHandler: Sendable {
    public struct Response: Sendable {
        /// True to skip the record, false to stop the task.
        public var resumes: Bool
        /// The records to produce (KIP-1034). If nil, the failed record goes to
        /// ``ProcessingOptions/deadLetterTopic``, provided that it is set.
        public var deadLetters: [(topic: String, record: FailedRecord)]?

        public init(resumes: Bool, deadLetters: [(topic: String, record: FailedRecord)]? = nil) {
            self.resumes = resumes
            self.deadLetters = deadLetters
        }

        public static let fail = Response(resumes: false)
        public static let resume = Response(resumes: true)
    }

    let handle: @Sendable (StreamsError, FailedRecord) -> Response

    public init(_ handle: @escaping @Sendable (StreamsError, FailedRecord) -> Response) {
        self.handle = handle
    }

    /// Stops the task.
    public static let fail = ErrorHandler { _, _ in .fail }
    /// Skips the record, and counts it as dropped.
    public static let resume = ErrorHandler { _, _ in .resume }
}
