public import ClientCore
public import Model
internal import Wire
internal import WireMessages

/// A replica in a log directory.
public struct LogDirectoryReplica: Hashable, Sendable {
    public let partition: TopicPartition
    public let size: Int64
    /// The replica's lag in offsets. It is measured from the log end offset to the high watermark or, for a future
    /// replica, to the log end offset of the current replica.
    public let offsetLag: Int64
    /// True for a future replica, which is being moved into this directory.
    public let isFuture: Bool
}

/// A log directory of a broker.
public struct LogDirectoryDescription: Hashable, Sendable {
    public let path: String
    /// The directory's error, or `.none` if the directory is healthy.
    public let error: ErrorCode
    /// The size of the directory's file system in bytes, or nil if the broker does not report it.
    public let totalBytes: Int64?
    public let usableBytes: Int64?
    /// The replicas in this log directory, sorted by topic and partition. A replica that is moving between directories
    /// appears in both.
    public let replicas: [LogDirectoryReplica]
    /// True if the directory receives no new replicas, because it is listed in `cordoned.log.dirs` (KIP-1066).
    public internal(set) var isCordoned = false
}

extension Admin {
    /// Describes a broker's log directories, in the order in which the broker returns them.
    public func describeLogDirectories(
        of broker: BrokerID, topics: [(name: Identifier, partitions: [Int32])]? = nil
    ) async throws(ClientError) -> [LogDirectoryDescription] {
        try await retrying("describing log directories") {
            remaining throws(ClientError) -> [LogDirectoryDescription] in
            var request = DescribeLogDirsRequest()
            request.topics = topics?.map { name, partitions in
                DescribeLogDirsRequest.DescribableLogDirTopic(topic: name, partitions: partitions)
            }
            let response = try await send(request, to: .node(broker), within: remaining).message
            try response.errorCode.check()
            return response.results.map(Self.description)
        }
    }

    private static func description(
        of result: DescribeLogDirsResponse.DescribeLogDirsResult
    ) -> LogDirectoryDescription {
        let replicas = result.topics.flatMap { topic in
            topic.partitions.map { partition in
                LogDirectoryReplica(
                    partition: TopicPartition(topic.name, partition.partitionIndex),
                    size: partition.partitionSize, offsetLag: partition.offsetLag,
                    isFuture: partition.isFutureKey)
            }
        }
        return LogDirectoryDescription(
            path: result.logDir, error: result.errorCode,
            totalBytes: result.totalBytes < 0 ? nil : result.totalBytes,
            usableBytes: result.usableBytes < 0 ? nil : result.usableBytes, replicas: replicas,
            isCordoned: result.isCordoned)
    }
}
