package import LogDirectories
package import LogIntegrity
internal import LogStorage
package import Model

/// The log of a deleted topic that a log directory retains, so that the topic can be undeleted.
package struct DeletedLog: Sendable {
    /// The place of the log's files. A log moves through the first two cases in order.
    package enum Location: Sendable, Equatable {
        /// The log's directory has the `-delete` suffix. It stays there until the checkpoint files that are written
        /// after `round` no longer list it, because startup would otherwise report the log as lost.
        case renamed(path: String, round: Int)
        /// The log is in the directory's `SetAsideStore`.
        case stored(SetAsideEntry)
        /// The files were released or could not be read. The controller must not mistake the log for an empty log.
        case gone
    }

    /// The ID of the deleted topic, and the partition's index.
    package let key: PartitionKey
    package let name: TopicPartition
    /// The offsets that the log had at the deletion, or nil if a power failure has lost them.
    package var state: DeletedLogState?
    package var location: Location
    package let deletedAt: Timestamp
    /// The offset of the metadata image in which the topic was deleted. An older image cannot release the log.
    package let metadataOffset: Offset
    /// True while a shard restores the log. The log is not released during that time.
    var isClaimed = false
    /// True if an attempt to restore the log has failed. A later attempt tries again.
    var hasFailedRestore = false

    package init(
        key: PartitionKey, name: TopicPartition, state: DeletedLogState?, location: Location,
        deletedAt: Timestamp, metadataOffset: Offset
    ) {
        self.key = key
        self.name = name
        self.state = state
        self.location = location
        self.deletedAt = deletedAt
        self.metadataOffset = metadataOffset
    }

    /// True if the ID of the deleted topic could not be read at startup. `key` then has a placeholder for that ID.
    package var hasUnknownTopicID: Bool {
        if case .stored(let entry) = location { entry.topicID == nil } else { false }
    }

    /// True if the log's files exist.
    package var hasFiles: Bool { location != .gone }
    /// The log end offset at the deletion, or nil if it is unknown or the log could not be read.
    package var endOffset: Offset? { hasFailedRestore ? nil : state?.logEndOffset }
    /// The high watermark at the deletion, or zero if it is unknown.
    package var highWatermark: Offset { state?.highWatermark ?? .zero }
    /// The size of the log's segments in bytes, or zero if it is unknown or the files are gone.
    package var size: Int64 { hasFiles ? state?.size ?? 0 : 0 }
}

/// The result of one replica's preparation for an attempt to undelete its topic.
package struct PreparedLog: Sendable, Equatable {
    package enum Outcome: Sendable, Equatable {
        /// The log is open, durable, and listed in the checkpoint files.
        case inPlace(start: Offset, end: Offset, lastEpoch: LeaderEpoch?, hasOpenTransactions: Bool)
        /// No online log directory has files of the log.
        case noFiles
        /// The log's files are corrupt or missing.
        case unreadable
        /// The log's directory is full or offline.
        case unavailable
    }

    package let attempt: Int32
    package let outcome: Outcome
    package let highWatermark: Offset
    package let size: Int64

    package init(attempt: Int32, outcome: Outcome, highWatermark: Offset = .zero, size: Int64 = 0) {
        self.attempt = attempt
        self.outcome = outcome
        self.highWatermark = highWatermark
        self.size = size
    }
}

/// The progress of the restores on one shard.
package struct RestoreProgress: Sendable {
    /// The prepared replicas, by the ID of the deleted topic and the partition's index.
    package var prepared: [PartitionKey: PreparedLog] = [:]
    /// True if a restore waits for a step that finishes soon.
    package var isBusy = false

    package init() {}
}
