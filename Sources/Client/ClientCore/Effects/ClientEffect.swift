public import Bytes
public import Model
public import SASL

/// An action that the driver must perform for `ClientStateMachine`. The driver performs effects in order.
public enum ClientEffect: Sendable {
    // Network I/O.
    case connect(ConnectionID, ServerAddress)
    case send(ConnectionID, SharedBytes)
    case close(ConnectionID)
    /// The driver must get a SASL token for the server `host`, and call `saslTokenProduced` or `saslTokenFailed`.
    case requestSASLToken(ConnectionID, SASLTokenRequest, host: String)
    // Notifications to the application.
    case responded(CallID, CallResponse)
    case failed(CallID, ClientError)
    case delivered(DeliveryReport)
    /// The producer's buffer was full and now has free space.
    case bufferAvailable
    /// All records appended to the producer before a flush have been acknowledged or have failed.
    case flushed
    /// The transaction operation with this operation ID completed. The error is nil on success.
    case transactionCompleted(UInt64, ClientError?)
    /// The consumer has records or an error for the next poll.
    case recordsReady
    /// The consumer's group produced a rebalance event.
    case rebalanced(RebalanceEvent)
    /// The offset commit with this operation ID completed. The error is nil on success.
    case committed(UInt64, ClientError?)
    /// The offset fetch with this operation ID completed. Partitions without a committed offset are omitted.
    case committedOffsets(UInt64, Result<[TopicPartition: CommittedOffset], ClientError>)
    /// A share consumer's acknowledgements for one partition completed.
    case acknowledged(AcknowledgementOutcome)
    /// The share commit with this operation ID completed, with the results of all its acknowledgements.
    case shareCommitted(UInt64, [AcknowledgementOutcome])
    /// The consumer has left its group.
    case left
    /// An event for the log and the metrics, which needs no action.
    case report(ClientEvent)
}

/// The response to a one-off request, such as an admin request.
public struct CallResponse: Sendable {
    public let version: Int16
    public let body: SharedBytes
    /// The node that responded, or `.none` if its ID is unknown.
    public let node: BrokerID
    /// True if an earlier attempt received no response. The server may have processed that attempt.
    public let isRetry: Bool
}
