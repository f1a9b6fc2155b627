package import LogManager
package import Metadata
package import Model
package import Transactions

/// Observes the leadership of a shard's partitions.
package protocol PartitionListener: AnyObject {
    /// Called after this broker has become the partition's leader, or has started a new leader epoch.
    func leadershipBegan(_ partition: Partition, _ epoch: LeaderEpoch)
    /// Called after this broker has lost the partition's leadership.
    func leadershipEnded(_ partition: Partition)
}

/// Observes a shard's follower replicas in order to fetch records for them.
package protocol FollowerListener: AnyObject {
    /// Called after the partition has become a follower.
    func followingBegan(_ partition: Partition)
    /// Called when the partition stops following its leader.
    func followingEnded(_ partition: Partition)
    /// Called when the follower can acknowledge a higher offset.
    func followerAdvanced(_ partition: Partition)
    /// Called when the follower's log start or end offset differs from what it last sent to the leader.
    func followerOffsetsChanged(_ partition: Partition)
    /// Called when a log directory has stalled.
    func directoryStalled(_ directory: DirectoryID)
}

/// Observes corruption in a shard's logs.
package protocol CorruptionListener: AnyObject {
    /// Called when a read has found corrupt data in `range`.
    func reportCorruption(in key: PartitionKey, _ range: Range<Offset>)
    /// Called when the log may have a new damaged range, or when the partition's leader has changed.
    func watchDamagedRanges(of key: PartitionKey)
    /// Called after the log's corrupt index files have been rebuilt.
    func corruptionRepaired(in key: PartitionKey)
    /// Called after the whole log has been replaced.
    func logReplaced(_ key: PartitionKey)
}

/// Retains the logs of a deleted topic, and provides these logs again if a user restores (undeletes) the topic.
package protocol DeletedLogListener: AnyObject {
    /// Called when a replica is removed. Returns true if the listener retains the replica's log so that the topic can
    /// be undeleted. The caller must then not delete the log.
    func retain(_ partition: Partition) -> Bool
    /// Called when the broker removes a replica whose log could not be opened.
    func unreadableLogRemoved(
        _ key: PartitionKey, name: TopicPartition, in directory: LogDirectoryHandle)
    /// Returns true if the broker must postpone creating an empty log for a new replica.
    ///
    /// The broker keeps the logs of a deleted topic for a while. If a user restores the topic, its new replicas must
    /// use these kept logs instead of empty logs.
    func defersOpening(_ key: PartitionKey, of topic: Identifier, _ state: PartitionImage) -> Bool
    /// Ends the transactions that were open when the topic was deleted. Called when a replica may have become the
    /// leader of a partition whose topic was deleted and then restored.
    func endTransactionsFromBeforeDeletion(in partition: Partition)
}

/// Checks with the transaction coordinator that a partition is part of a producer's transaction (KIP-890).
package protocol TransactionCoordinatorClient: AnyObject {
    /// Adds the partition to the transaction, or only verifies it if `verifyOnly` is true. `done` runs on this loop.
    func addOrVerifyPartition(
        _ request: AddPartitionsParams, verifyOnly: Bool, _ done: @escaping (ErrorCode) -> Void)
    /// Called when the leader rejects batches because their verification has failed.
    func verificationFailed()
}

/// The interface through which a partition notifies the coordinator that stores its state in it.
package protocol PartitionCoordinator: AnyObject {
    /// The error with which the coordinator rejects requests, or nil if it accepts them.
    var rejection: ErrorCode? { get }
    /// Called after the partition's high watermark has advanced.
    func highWatermarkMoved()
    /// Called after a transaction marker has been appended. It is committed at `requiredOffset`.
    func transactionEnded(_ end: TransactionMarkerWrite, requiredOffset: Offset)
}

/// A listener that keeps state for a partition while this broker leads it, such as a share partition.
package protocol PartitionLogListener: AnyObject {
    /// Called after the partition's high watermark has advanced.
    func logAdvanced()
    /// Called after this broker has started a new leader epoch.
    func leaderEpochChanged(to epoch: LeaderEpoch)
    /// Called after this broker has lost the partition's leadership.
    func leadershipEnded()
}
