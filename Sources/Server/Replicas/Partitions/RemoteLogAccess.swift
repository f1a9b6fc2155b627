package import Bytes
package import LogStorage
package import Metadata
package import Model
package import Ports
package import ProducerState

/// The interface through which a shard's replicas reach their records in tiered storage (KIP-405). No method waits for
/// the object store.
package protocol RemoteLogAccess: AnyObject {
    /// True if the broker has confirmed that its cluster owns the tiered storage bucket
    /// (docs/design/tiered-storage.md).
    ///
    /// While the value is false, a replica must not discard remote records, even if the topic configs require it. The
    /// broker may have outdated configs, or it may be part of a second cluster that was started on copies of the
    /// owner's disks.
    var ownsBucket: Bool { get }
    /// Called before the broker reads the partitions of one Fetch request. All remote reads of that request share one
    /// download limit (docs/design/tiered-storage.md).
    func beginFetch()
    /// Called after the broker has read the partitions of one Fetch request. Starts the downloads that the remote reads
    /// have requested.
    func endFetch()
    /// Reads batches from `request.offsets`, which must begin below the local log. If the result is `pending`, the
    /// implementation calls `Partition.remoteReadFinished` when the read should be repeated.
    func read(_ request: RemoteReadRequest, from partition: Partition) -> RemoteReadResult
    /// Returns true if a read of `partition` is pending.
    func isReadPending(in partition: Partition) -> Bool
    /// Finds the first record whose timestamp is at or after `target`, among the remote records at or above the offset
    /// `start`.
    func search(
        _ target: Timestamp, from start: Offset, in partition: Partition,
        then: @escaping (RemoteSearchResult) -> Void)
    /// Returns the first offset and the largest timestamp of each remote segment, or nil while the segments' metadata
    /// is being loaded or is incomplete.
    func timestamps(of partition: Partition) -> [(offset: Offset, maxTimestamp: Timestamp)]?
    /// Returns the offset below which all records are uploaded, or nil while the metadata is being loaded.
    func uploadedEnd(of partition: Partition) -> Offset?
    /// Restarts a follower's log at the end of a remote segment, because the records that the follower needs next are
    /// no longer in the leader's local log. Does nothing while an earlier attempt is in progress.
    func startFollower(_ partition: Partition, leaderStart: Offset)
    /// Prepares an elected replica to become the leader. If the replica's log ends below the end of the remote
    /// segments, the log restarts after the last remote segment. The implementation then calls
    /// `Partition.startLeading`, but never before this method has returned.
    func prepareToLead(_ partition: Partition)
    /// Lets an empty follower skip the segments that its leader has uploaded (KIP-1023). Returns true while the
    /// follower must discard the records that it fetches.
    func skipUploadedRecords(of partition: Partition, leaderStart: Offset) -> Bool
    /// Deletes the local segments that are uploaded and exceed the local retention.
    func applyLocalRetention(to partition: Partition)
    /// Returns true if the leader's durable log start offset is recorded in the remote log metadata, or does not need
    /// to be recorded. Otherwise this method starts to record the offset and returns false. The implementation calls
    /// `Partition.finishDeletions` afterwards.
    func recordLogStart(of partition: Partition) -> Bool
    /// Returns the state of a partition's tiered storage. Returns nil unless the partition is tiered and this broker is
    /// its elected leader.
    func status(of partition: Partition) -> RemoteLogStatus?
    /// Returns the reason why a follower outside the ISR cannot restart its log from tiered storage, or nil.
    func startFailure(ofFollower partition: Partition) -> RemoteLogFailure?
    /// Returns the size in bytes of a deleted topic's remote segments, or nil while their metadata is being loaded.
    func remoteSize(ofDeletedTopic topic: TopicID, partitionCount: Int) -> Int64?
    /// Called after the shard has applied a metadata update.
    func metadataChanged(_ delta: MetadataDelta)
}

/// The parameters of a read from tiered storage.
package struct RemoteReadRequest: Sendable {
    /// The offsets that may be read. The read starts at the lower bound.
    package var offsets: Range<Offset>
    package var maxBytes: Int
    /// True if the first batch is returned even if it exceeds `maxBytes` (KIP-74).
    package var minOneBatch = true
    /// True if the result must list the aborted transactions.
    package var isReadCommitted = false
    /// True if the Fetch request has already waited for records. False during the broker's first attempt to serve the
    /// request.
    ///
    /// The flag matters if the cache of remote records is nearly full, because a download could then evict records that
    /// no consumer has read yet. On the first attempt, the broker avoids such a download, as the request may still get
    /// records from its other partitions. After the wait, the broker allows the download.
    package var hasWaited = true

    package init(_ offsets: Range<Offset>, maxBytes: Int) {
        (self.offsets, self.maxBytes) = (offsets, maxBytes)
    }
}

/// Complete batches from tiered storage whose checksums have been verified.
package struct RemoteRecords: Sendable {
    /// The bytes of the batches, in consecutive pieces that are not empty. A batch may span several pieces.
    package var pieces: [SharedBytes] = []
    /// The offset at which the next read continues.
    package var end: Offset
    package var abortedTransactions: [AbortedTransaction] = []

    package init(end: Offset) { self.end = end }

    package var byteCount: Int { pieces.reduce(0) { $0 + $1.count } }
}

package enum RemoteReadResult: Sendable {
    case records(RemoteRecords)
    /// The records are being downloaded.
    case pending
    /// The read has failed. The cause has been logged, and the client should retry.
    case failed
}

package enum RemoteSearchResult: Sendable {
    case found(TimestampOffset)
    /// No record below this offset matches.
    case notFound(below: Offset)
    case failed(ErrorCode)
}

/// The failure of an operation on tiered storage.
package struct RemoteLogFailure: Error, Hashable, Sendable {
    package enum Cause: Hashable, Sendable {
        case store(ObjectStorageError.Kind)
        /// An object is truncated or has invalid contents.
        case corrupt
        /// An encryption key is missing or wrong.
        case encryption
        /// Another cluster writes to the bucket.
        case foreignBucket
        /// The broker cannot confirm that its cluster owns the bucket. Its cluster could be a clone that runs on copies
        /// of the owning cluster's disks.
        case unconfirmedOwner
        /// The topic `__remote_log_metadata` is unavailable or lacks a segment.
        case metadata
        /// The local log could not be read or changed.
        case localLog
    }

    package let cause: Cause
    package let description: String
    package var time = Timestamp.none

    package init(_ cause: Cause, _ description: String) {
        (self.cause, self.description) = (cause, description)
    }
}

extension RemoteLogFailure.Cause {
    /// The name of the failure cause in the node's health data and in the JSON output of the tools.
    package var name: String {
        switch self {
        case .store(.noSuchKey): "missing-object"
        case .store(.noSuchBucket): "missing-bucket"
        case .store(.accessDenied): "access-denied"
        case .store(.missingCredentials): "missing-credentials"
        case .store(.unavailable), .store(.tooManyRequests): "unavailable"
        case .store(.alreadyExists), .store(.rejected): "rejected"
        case .store(.unreadableContent), .localLog: "local-log"
        case .corrupt: "corrupt-object"
        case .encryption: "encryption"
        case .foreignBucket: "foreign-bucket"
        case .unconfirmedOwner: "unconfirmed-owner"
        case .metadata: "metadata"
        }
    }
}

/// The state of a partition's tiered storage, as the partition's leader reports it.
package struct RemoteLogStatus: Hashable, Sendable {
    /// False until the leader has read the metadata of the remote segments. The other values are incomplete until then.
    package var isMetadataLoaded = false
    package var remoteBytes: Int64 = 0
    package var remoteSegments = 0
    /// The last uploaded offset, or -1 if no retained record is uploaded.
    package var highestTieredOffset = Offset.none
    /// The size and the number of the sealed segments that are not uploaded yet.
    package var copyLagBytes: Int64 = 0
    package var copyLagSegments = 0
    /// The time since the running segment upload last made progress, or nil if no upload is running.
    package var copyStall: Duration?
    /// The latest failure of each kind of operation. The next success clears it.
    package var copyFailure: RemoteLogFailure?
    package var readFailure: RemoteLogFailure?
    package var deleteFailure: RemoteLogFailure?
    /// The reason why the elected leader cannot check its log against the remote segments, or cannot restart the log.
    /// The partition is unavailable while this failure lasts.
    package var leaderStartFailure: RemoteLogFailure?
    /// The reason why the leader cannot restore its lost producer snapshots.
    package var producerRestoreFailure: RemoteLogFailure?

    package init() {}
}
