internal import ClientRuntime
internal import Model

/// An error from a client operation. An operation whose task is cancelled throws `CancellationError` instead.
public struct KafkaError: Error, Sendable, CustomStringConvertible {
    /// The category of an error. Later versions may add categories.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        /// The name of the category, such as `timedOut`.
        public let description: String

        /// A configuration value is invalid, or a file that it names cannot be read.
        public static let invalidConfiguration = Code(description: "invalidConfiguration")
        /// An argument is invalid, such as a negative offset or a partition that does not exist.
        public static let invalidArgument = Code(description: "invalidArgument")
        /// The operation is not allowed now, such as a commit without a transaction.
        public static let invalidState = Code(description: "invalidState")
        /// A serde failed. ``KafkaError/underlyingError`` holds the error that the serde threw.
        public static let serialization = Code(description: "serialization")
        /// An interceptor rejected a record. ``KafkaError/underlyingError`` holds the error that the interceptor threw.
        public static let interceptor = Code(description: "interceptor")
        /// The operation did not complete in time, or the cluster was unreachable. It may still take effect.
        public static let timedOut = Code(description: "timedOut")
        /// The broker rejected the credentials.
        public static let authentication = Code(description: "authentication")
        /// The broker rejected the request. ``KafkaError/protocolError`` names the reason.
        public static let rejected = Code(description: "rejected")
        /// The broker sent a malformed response or a corrupt record batch.
        public static let corruptData = Code(description: "corruptData")
        /// The topic was deleted and created again, and `auto.offset.reset` is `none`. Seek in
        /// ``KafkaError/partition`` to continue.
        public static let topicRecreated = Code(description: "topicRecreated")
        /// A limit of the client or the operating system was reached.
        public static let limitExceeded = Code(description: "limitExceeded")
        /// The transaction has failed. Abort it, and then retry it if appropriate.
        public static let transactionAbortable = Code(description: "transactionAbortable")
        /// The transaction was aborted before this record or operation completed.
        public static let transactionAborted = Code(description: "transactionAborted")
        /// The transactional producer cannot continue, for example because a newer producer has fenced it.
        public static let transactionFatal = Code(description: "transactionFatal")
        /// The client was used after its scope had ended.
        public static let closed = Code(description: "closed")
    }

    /// The category of the error.
    public let code: Code
    /// A message for logs and users. Its wording may change between versions.
    public let description: String
    /// The name of the Kafka protocol error that caused this error, such as `TOPIC_AUTHORIZATION_FAILED`.
    public internal(set) var protocolError: String?
    /// The partition of the record that could not be read, if any.
    public internal(set) var partition: TopicPartition?
    /// The offset of the record that could not be read, if any.
    public internal(set) var offset: Int64?
    /// The error that a serde or an interceptor threw, if any.
    public internal(set) var underlyingError: (any Error)?

    init(_ code: Code, _ description: String) {
        self.code = code
        self.description = description
    }

    init(_ error: ClientError) {
        self.init(Self.code(of: error), error.description)
        switch error {
        case .rejected(let code, _), .transactionAbortable(.rejected(let code, _)),
            .transactionFatal(.rejected(let code, _)):
            protocolError = code.name
        case .corruptBatch(let source, let position, _),
            .offsetOutOfRange(let source, let position):
            (partition, offset) = (TopicPartition(source), position.rawValue)
        case .topicRecreated(let source): partition = TopicPartition(source)
        default: break
        }
    }

    private static func code(of error: ClientError) -> Code {
        switch error {
        case .invalidServer, .missingGroupID: .invalidConfiguration
        case .unknownPartition, .recordTooLarge, .encodingFailed, .invalidPattern,
            .offsetOutOfRange:
            .invalidArgument
        case .invalidTransactionState, .unacknowledged, .recordNotAcquired: .invalidState
        case .timedOut, .unreachable, .unresponsive, .disconnected, .bufferExhausted: .timedOut
        case .authenticationFailed: .authentication
        case .rejected, .unsupportedVersion: .rejected
        case .malformedResponse, .corruptBatch: .corruptData
        case .topicRecreated: .topicRecreated
        case .limitExceeded: .limitExceeded
        case .transactionAbortable: .transactionAbortable
        case .transactionAborted: .transactionAborted
        case .transactionFatal: .transactionFatal
        case .closed, .cancelled: .closed
        }
    }
}

extension ClientError {
    /// The error that the public API throws for this error.
    var publicError: any Error { self == .cancelled ? CancellationError() : KafkaError(self) }
}

/// Runs `body` and replaces a `ClientError` with its public equivalent.
func translatingErrors<Output>(_ body: () async throws -> Output) async throws -> Output {
    do { return try await body() } catch let error as ClientError { throw error.publicError }
}
