public import Bytes
public import Model

/// An error from a client operation.
public enum ClientError: Error, Hashable, Sendable {
    /// The bootstrap server list is empty, or contains an address that is not `host:port`.
    case invalidServer(String)
    /// The operation timed out. `cause` is the last retriable failure.
    case timedOut(operation: String, limit: Duration, cause: String?)
    /// None of the servers the client knows could be reached within the time limit.
    case unreachable(servers: [String], limit: Duration, cause: String?)
    /// All known servers accept connections but send no response, which is typical of a suspended process.
    case unresponsive(servers: [String], limit: Duration)
    /// The connection closed while a request was in flight. The server may or may not have processed the request.
    case disconnected(peer: String, cause: String)
    /// Authentication with the server failed.
    case authenticationFailed(peer: String, reason: String)
    /// The client and the server support no common version of the API.
    case unsupportedVersion(api: String, peer: String)
    /// The response could not be decoded.
    case malformedResponse(api: String, DecodeError)
    /// A fetched record batch is malformed or corrupt.
    case corruptBatch(TopicPartition, offset: Offset, reason: String)
    /// The server returned an error code, with its error message if the response had one.
    case rejected(ErrorCode, message: String?)
    /// The topic has no such partition.
    case unknownPartition(TopicPartition, partitionCount: Int)
    /// The buffer stayed full for `max.block.ms`.
    case bufferExhausted(limit: Duration)
    /// The record alone is larger than `max.request.size`.
    case recordTooLarge(size: Int, limit: Int)
    /// The partition has no such offset and `auto.offset.reset` is `none`.
    case offsetOutOfRange(TopicPartition, offset: Offset)
    /// The partition's topic was deleted and created again, and `auto.offset.reset` is `none`. Polls throw this error
    /// until the application seeks.
    case topicRecreated(TopicPartition)
    /// A limit on concurrent operations was exceeded. `of` describes what is limited.
    case limitExceeded(limit: Int, of: String)
    /// The request cannot be encoded in the API version that the server supports.
    case encodingFailed(api: String, reason: String)
    /// The subscription pattern is not a valid regular expression.
    case invalidPattern(String)
    /// The operation requires a consumer group, but no group ID is configured.
    case missingGroupID
    /// A share consumer in explicit acknowledgement mode polled while this many records were unacknowledged.
    case unacknowledged(Int)
    /// The record was not delivered to this share consumer, or has already been acknowledged.
    case recordNotAcquired(TopicPartition, offset: Offset)
    /// The operation is not allowed in the producer's current transaction state. The state is unchanged.
    case invalidTransactionState(String)
    /// The transaction has failed. The application must abort it and may then begin another.
    indirect case transactionAbortable(cause: ClientError)
    /// The transactional producer cannot continue, for example because it was fenced. The application must close it.
    indirect case transactionFatal(cause: ClientError)
    /// The application aborted the transaction before this record or operation completed.
    case transactionAborted
    /// The calling task was cancelled. An operation that had started may still take effect.
    case cancelled
    /// The client has been closed.
    case closed
}

extension ClientError {
    /// True if the failure is transient, so that the same request may be retried.
    public var isRetriable: Bool {
        switch self {
        case .disconnected, .unreachable, .unresponsive: true
        case .rejected(let code, _): code.retryPolicy != .fail
        case .invalidServer, .timedOut, .unsupportedVersion, .malformedResponse, .corruptBatch,
            .unknownPartition, .bufferExhausted, .recordTooLarge, .offsetOutOfRange, .limitExceeded,
            .encodingFailed, .invalidPattern, .missingGroupID, .unacknowledged, .recordNotAcquired,
            .authenticationFailed, .invalidTransactionState, .transactionAbortable,
            .transactionFatal, .transactionAborted, .topicRecreated, .cancelled, .closed:
            false
        }
    }

    /// True if the same operation can succeed later, when the cluster has recovered or the client is less busy.
    package var isTransient: Bool {
        switch self {
        case .timedOut, .limitExceeded, .rejected(.unknownServerError, _): true
        default: isRetriable
        }
    }

    /// True if a retry after a backoff may help. False if the cluster was unreachable for the whole timeout, because
    /// the client has already retried during that time.
    package var shouldRetryAfterBackoff: Bool {
        switch self {
        case .unreachable, .unresponsive: false
        default: true
        }
    }

    /// This error, with `unsupportedVersion` replaced by an explanation that the cluster has share groups disabled.
    package var explainingDisabledShareGroups: ClientError { explainingDisabledGroups(of: "share") }

    /// This error, with `unsupportedVersion` replaced by an explanation that the cluster has streams groups disabled.
    package var explainingDisabledStreamsGroups: ClientError {
        explainingDisabledGroups(of: "streams")
    }

    private func explainingDisabledGroups(of kind: String) -> ClientError {
        switch self {
        case .unsupportedVersion, .rejected(.unsupportedVersion, _):
            .rejected(
                .unsupportedVersion,
                message: "The cluster has \(kind) groups disabled: \(kind).version is 0.")
        default: self
        }
    }
}

extension ClientError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .invalidServer(let text):
            "'\(text)' is not a valid server address. Use the form host:port."
        case .timedOut(let operation, let limit, let cause):
            "\(operation) timed out after \(limit.inMilliseconds) ms" + Self.causeSuffix(cause)
        case .unreachable(let servers, let limit, let cause):
            "the client could not connect to \(servers.joined(separator: ",")) within "
                + "\(limit.inMilliseconds) ms" + Self.causeSuffix(cause)
        case .unresponsive(let servers, let limit):
            "the client connected to \(servers.joined(separator: ",")) but received no response "
                + "within \(limit.inMilliseconds) ms"
        case .disconnected(let peer, let cause): "connection to \(peer) closed: \(cause)"
        case .authenticationFailed(let peer, let reason):
            "authentication with \(peer) failed: \(reason)"
        case .unsupportedVersion(let api, let peer):
            "\(peer) supports no version of \(api) that this client can use"
        case .malformedResponse(let api, let error): "the \(api) response is malformed: \(error)"
        case .corruptBatch(let partition, let offset, let reason):
            "batch at offset \(offset.rawValue) of \(partition) is corrupt: \(reason)"
        case .rejected(let code, let message): message ?? Self.defaultMessage(for: code)
        case .unknownPartition(let partition, let count):
            "topic \(partition.topic) has \(count) partitions, so partition \(partition.partition) does not exist"
        case .bufferExhausted(let limit):
            "the producer's buffer stayed full for \(limit.inMilliseconds) ms (max.block.ms)"
        case .recordTooLarge(let size, let limit):
            "the record of \(size) bytes exceeds max.request.size (\(limit))"
        case .offsetOutOfRange(let partition, let offset):
            "partition \(partition) has no offset \(offset.rawValue) and auto.offset.reset is none"
        case .topicRecreated(let partition):
            "topic \(partition.topic) was deleted and created again, and auto.offset.reset is none"
        case .limitExceeded(let limit, let what):
            "too many concurrent \(what): the limit is \(limit)"
        case .encodingFailed(let api, let reason): "the \(api) request cannot be encoded: \(reason)"
        case .invalidPattern(let text): "'\(text)' is not a valid regular expression"
        case .missingGroupID: "This operation requires a consumer group. Set group.id."
        case .unacknowledged(let count):
            "All records must be acknowledged in explicit acknowledgement mode: \(count) are not."
        case .recordNotAcquired(let partition, let offset):
            "The record cannot be acknowledged: offset \(offset.rawValue) of \(partition) is not "
                + "held by this consumer."
        case .invalidTransactionState(let message): message
        case .transactionAbortable(let cause):
            "the transaction failed and must be aborted: \(cause)"
        case .transactionFatal(let cause):
            "the transactional producer failed and must be closed: \(cause)"
        case .transactionAborted: "the transaction was aborted"
        case .cancelled: "the operation was cancelled"
        case .closed: "the client is closed"
        }
    }

    private static func causeSuffix(_ cause: String?) -> String { cause.map { ": " + $0 } ?? "" }

    /// Returns a message for the error codes that the tools show most often, and the code's name for all others.
    private static func defaultMessage(for code: ErrorCode) -> String {
        switch code {
        case .unknownTopicOrPartition: "This server does not host this topic-partition."
        case .leaderNotAvailable:
            "There is no leader for this topic-partition as we are in the middle of an election."
        case .topicAlreadyExists: "Topic already exists."
        case .groupIdNotFound: "The group id does not exist."
        case .nonEmptyGroup: "The group is not empty."
        case .groupSubscribedToTopic:
            "The offsets of a topic cannot be deleted while the group is subscribed to it."
        case .unsupportedVersion: "The version of API is not supported."
        case .requestTimedOut: "The request timed out."
        default: code.name
        }
    }
}

extension Result {
    /// The value, or nil for a failure.
    package var value: Success? { if case .success(let value) = self { value } else { nil } }

    /// The error, or nil for a success.
    package var error: Failure? { if case .failure(let error) = self { error } else { nil } }
}
