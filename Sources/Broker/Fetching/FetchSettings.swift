internal import Configuration
internal import Model

/// What every fetch asks of the node's configuration, read once: to look a setting up takes longer than to find a
/// partition.
struct FetchSettings: Sendable {
    /// How long a follower's fetch waits at the leader.
    let waitMax: Duration
    /// How long a fetcher's request may take.
    let socketTimeout: Duration
    /// Of its connection; -1 for the kernel's choice.
    let receiveBufferBytes: Int
    /// What a follower asks for, of one partition and in all.
    let partitionMaxBytes: Int32
    let responseMaxBytes: Int32
    /// How long a session leaves out partitions that rest: a sixth of `replica.lag.time.max.ms`, for a follower
    /// counts as caught up when it was last seen to be.
    let restMax: Duration
    /// Where this broker is, and whether consumers are sent to replicas of their rack.
    let rack: Identifier?
    let sendsConsumersNear: Bool

    init(_ configuration: NodeConfiguration) {
        waitMax = configuration.replicaFetchWaitMax
        socketTimeout = configuration.replicaSocketTimeout
        receiveBufferBytes = configuration.replicaSocketReceiveBufferBytes
        partitionMaxBytes = Int32(clamping: configuration.replicaFetchMaxBytes)
        responseMaxBytes = Int32(clamping: configuration.replicaFetchResponseMaxBytes)
        restMax = configuration.replicaLagTimeMax / 6
        rack = configuration.rack
        sendsConsumersNear = configuration.sendsConsumersNear
    }
}
