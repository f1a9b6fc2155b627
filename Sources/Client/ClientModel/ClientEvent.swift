public import Model

/// An event that the client handles by itself, and reports only for logs and metrics.
public enum ClientEvent: Hashable, Sendable {
    /// A connection became ready. `failures` counts the failures since the previous connection was ready.
    case connected(ServerAddress, failures: Int)
    /// A connection without pending requests was closed, for example by the server's idle timeout.
    case idleConnectionClosed(ServerAddress, cause: String)
    /// A connection attempt failed, or a connection with pending requests was lost.
    case connectionFailed(ServerAddress, cause: String)
    /// The server or the identity provider rejected the client's credentials.
    case authenticationFailed(ServerAddress, reason: String)
    /// An operation has failed `attempts` times in a row and is retried. `operation` is the name of its API.
    case retrying(operation: String, TopicPartition?, attempts: Int, cause: String)
    /// A consumer has looked up its position, because it had none or because the application requested a lookup.
    case positionReset(TopicPartition, to: Offset, OffsetReset)
    /// A consumer may miss or repeat records. The event is reported at once, even if the application never polls again.
    case notice(ConsumerNotice)
    /// The coordinator has stored these offsets.
    case offsetsCommitted([TopicPartition: CommittedOffset])
}

/// The counters and gauges of a client's state machine.
public struct ClientStatistics: Hashable, Sendable {
    /// The number of connections that are ready for requests.
    public var connections = 0
    /// The number of responses that the client has received.
    public var responses = 0
    /// The sum of the times between each request and its response.
    public var responseTime = Duration.zero
    /// The size in bytes of the producer's unacknowledged records, or nil for a client that is not a producer.
    public var producerBufferBytes: Int?
    /// The number of offsets between the consumer's position and the end of each partition, where both are known.
    public var lags: [TopicPartition: Int64] = [:]

    /// Creates the statistics of a client that has done nothing.
    public init() {}
}
