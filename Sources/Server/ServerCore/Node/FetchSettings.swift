internal import Configuration
public import Model

/// The node settings that every fetch needs. They are cached because a setting lookup costs more than a partition
/// lookup.
public struct FetchSettings: Sendable {
    /// The longest time that a follower's fetch waits at the leader.
    public let waitMax: Duration
    /// The timeout of a replica fetcher's requests.
    public let socketTimeout: Duration
    /// The socket receive buffer size of a replica fetcher, or -1 for the OS default.
    public let receiveBufferBytes: Int
    /// The maximum number of bytes that a follower fetches per partition. `responseMaxBytes` is the limit per response.
    public let partitionMaxBytes: Int32
    public let responseMaxBytes: Int32
    /// The longest time that a fetch session skips its idle partitions: a sixth of `replica.lag.time.max.ms`. The limit
    /// exists because the leader updates a follower's last caught-up time only when a fetch reads the partition.
    public let idleMax: Duration
    /// This broker's rack. If `usesRackAwareReplicas` is true, consumers are redirected to replicas in their own rack
    /// (KIP-392).
    public let rack: Identifier?
    public let usesRackAwareReplicas: Bool

    init(_ configuration: NodeConfiguration) {
        waitMax = configuration.replicaFetchWaitMax
        socketTimeout = configuration.replicaSocketTimeout
        receiveBufferBytes = configuration.replicaSocketReceiveBufferBytes
        partitionMaxBytes = Int32(clamping: configuration.replicaFetchMaxBytes)
        responseMaxBytes = Int32(clamping: configuration.replicaFetchResponseMaxBytes)
        idleMax = configuration.replicaLagTimeMax / 6
        rack = configuration.rack
        usesRackAwareReplicas = configuration.usesRackAwareSelector
    }
}
