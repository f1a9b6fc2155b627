internal import Bytes
internal import LogStorage
package import Model
internal import Ports
internal import Records

/// The topic identifier in a Fetch request: the topic name before v13, and the topic ID from v13 on (KIP-516).
package enum TopicReference: Hashable, Sendable {
    case name(Identifier)
    case id(TopicID)

    /// The error to return if the topic does not exist.
    package var errorIfUnknown: ErrorCode {
        switch self {
        case .name: .unknownTopicOrPartition
        case .id: .unknownTopicId
        }
    }
}

/// A partition as identified in a fetch request.
package struct FetchKey: Hashable, Sendable {
    package let topic: TopicReference
    package let partition: Int32
}

/// The fetch parameters for one partition, from a consumer or a follower.
package struct FetchPartitionParams: Sendable {
    package let key: FetchKey
    var fetchOffset: Offset
    var maxBytes: Int
    /// The leader epoch that the client knows. `.none` skips the leader epoch check.
    var currentLeaderEpoch: LeaderEpoch
    /// The leader epoch of the last record that the client fetched, or `.none` if the client does not send it.
    var lastFetchedEpoch: LeaderEpoch
    /// The follower's log start offset. `.none` for consumers.
    var logStartOffset = Offset.none
    /// The high watermark that the follower knows, or `.max` if the request does not include it. The leader responds
    /// immediately if it can advance this value (KIP-1166).
    var knownHighWatermark = Offset(.max)
    /// A tagged field that a follower sends while it rebuilds its log. Nil for a regular fetch.
    package var logCopy: LogCopyField?
    /// True if the request comes from a follower whose disk is full.
    package var isFollowerDiskFull = false
    /// True once the session has returned a diverging epoch for this fetch offset. The offset then never counts as an
    /// acknowledgement, even if retention deletes the point at which the logs diverge.
    var hasDiverged = false

    /// Returns true if `highWatermark` would advance the follower's high watermark, which is capped at its log end
    /// offset.
    func needsHighWatermark(_ highWatermark: Offset) -> Bool {
        min(highWatermark, fetchOffset) > knownHighWatermark
    }
}

/// A consumer's location, used to choose a preferred read replica (KIP-392).
package struct ClientLocation: Equatable, Sendable {
    /// The client's rack, or empty if it sent none.
    package let rack: Identifier
    /// The name of the listener that the client connected to.
    package let listener: String
    /// True if the client sent replica ID -2, which debugging tools use to read from any replica.
    package var isTool = false

    package init(rack: Identifier, listener: String, isTool: Bool = false) {
        self.rack = rack
        self.listener = listener
        self.isTool = isTool
    }
}

/// The kind of client that sent a fetch, which determines how far it may read.
package enum FetchClient: Equatable, Sendable {
    /// A consumer, which reads up to the high watermark, or up to the last stable offset with `read_committed`. A
    /// consumer without a `ClientLocation` is served only by leaders.
    case consumer(readCommitted: Bool, at: ClientLocation?)
    /// A follower, which reads up to the log end offset. Its fetch offset acknowledges all earlier offsets.
    case follower(BrokerID, BrokerEpoch)

    package var isFollower: Bool {
        if case .follower = self { true } else { false }
    }
}

/// The result of a fetch for one partition.
package struct FetchPartitionResult: Sendable {
    struct AbortedTransaction: Sendable, Equatable {
        let producerID: ProducerID
        let firstOffset: Offset
    }

    package struct Leader: Sendable, Equatable {
        package let id: BrokerID
        package let epoch: LeaderEpoch
    }

    /// The reason why a consumer receives an error or no records, for the server log.
    package enum Obstacle: Sendable {
        case damagedRecords, fileDescriptorLimit, openTransaction, uncommittedRecords

        package var description: String {
            switch self {
            case .damagedRecords:
                "The records are damaged or missing on this broker, and have not been repaired from a replica."
            case .fileDescriptorLimit:
                "The broker has too few file descriptors to open the segment."
            case .openTransaction: "A transaction that starts at this offset is still open."
            case .uncommittedRecords:
                "The records are not committed, because too few replicas are in sync or a replica is slow."
            }
        }
    }

    package var error: ErrorCode = .none
    package var obstacle: Obstacle?
    var highWatermark: Offset = .none
    var lastStableOffset: Offset = .none
    var logStartOffset: Offset = .none
    var divergingEpoch: OffsetAndEpoch?
    /// The value of the extension field that replicas receive in a compacted partition.
    var tombstoneRemovalEnd: Offset?
    /// The leader hint that accompanies NOT_LEADER_OR_FOLLOWER and FENCED_LEADER_EPOCH (KIP-951).
    package var currentLeader: Leader?
    /// The replica that the consumer should fetch from next. If set, the result has no records.
    var preferredReplica: BrokerID?
    /// True if the result carries a newer high watermark that the follower must receive immediately.
    var hasNewHighWatermark = false
    /// The aborted transactions in the returned records. Nil if the response omits the list, as with
    /// `read_uncommitted`.
    var abortedTransactions: [AbortedTransaction]?
    /// The record batches to return, in offset order.
    var records: [OutgoingChunk] = []
    /// The entries of the `EpochStartsField`, which only replicas receive.
    var epochStarts: [LeaderEpochCache.Entry] = []
    /// True if the records were trimmed to fit the response's size limit.
    private(set) var isTrimmed = false
    /// True if the response's size limit, rather than the partition's, excluded batches. Waiting for more is then
    /// pointless.
    var isResponseFull = false
    /// True if a size limit left out records that the reader may see.
    var hasMore = false
    /// True if the result omits acknowledged records that become readable only after the leader has synced them (see
    /// `ReadBarrier`).
    var omitsAcknowledgedRecords = false
    /// The offset up to which the reader could read when this result was built. A parked fetch is woken when it
    /// changes. It is -1 while the records are being downloaded from tiered storage.
    package internal(set) var readableEnd: Offset = .none
    /// The partition's state if the reader is caught up, meaning that another read returns nothing and has no effect
    /// until the partition changes. Otherwise nil.
    var caughtUpState: CaughtUpState?

    package init() {}

    package var recordBytes: Int { records.reduce(0) { $0 + $1.count } }

    /// True if the response must be sent immediately, regardless of `minBytes`.
    var isUrgent: Bool {
        error != .none || divergingEpoch != nil || preferredReplica != nil || hasNewHighWatermark
    }

    /// True if the error counts as a failed fetch in the metrics. Client errors and those expected in normal operation
    /// do not.
    var isFailure: Bool { error != .none && !Self.expectedErrors.contains(error) }

    private static let expectedErrors: Set<ErrorCode> = [
        .offsetOutOfRange, .unknownTopicOrPartition, .unknownTopicId, .inconsistentTopicId,
        .notLeaderOrFollower, .replicaNotAvailable, .unknownLeaderEpoch, .fencedLeaderEpoch,
        .kafkaStorageError, .offsetMovedToTieredStorage,
    ]

    package static func failure(
        _ error: ErrorCode, leader: Leader? = nil, obstacle: Obstacle? = nil
    ) -> FetchPartitionResult {
        var result = FetchPartitionResult()
        result.obstacle = obstacle
        result.error = error
        result.currentLeader = leader
        return result
    }

    /// Returns the result of a read of damaged records. The error is the retriable KAFKA_STORAGE_ERROR during a repair,
    /// and CORRUPT_MESSAGE if no repair is in progress.
    static func damagedRecords(isUnrepaired: Bool) -> FetchPartitionResult {
        .failure(isUnrepaired ? .corruptMessage : .kafkaStorageError, obstacle: .damagedRecords)
    }

    /// Trims the records to `limit` bytes. A partial last batch is valid, and clients ignore it. If the first batch
    /// does not fit, all records are dropped, because a client would treat a partial first batch as too large and fail.
    mutating func limitRecords(to limit: Int) {
        isTrimmed = true
        guard let first = records.first, let size = Self.firstBatchBytes(of: first), size <= limit
        else {
            records = []
            return
        }
        var remainingBytes = limit
        var kept: [OutgoingChunk] = []
        for piece in records where remainingBytes > 0 {
            if piece.count <= remainingBytes {
                kept.append(piece)
                remainingBytes -= piece.count
                continue
            }
            switch piece {
            case .bytes(let bytes): kept.append(.bytes(bytes[0..<remainingBytes]))
            case .file(let file, let offset, _, let check):
                kept.append(.file(file, offset: offset, count: remainingBytes, check: check))
            }
            remainingBytes = 0
        }
        records = kept
    }

    /// Returns the size of the first batch in a response chunk, or nil if it cannot be read. The next read reports that
    /// error.
    private static func firstBatchBytes(of piece: OutgoingChunk) -> Int? {
        let head: SharedBytes
        switch piece {
        case .bytes(let bytes): head = bytes
        case .file(let file, let offset, _, _):
            do throws(FileError) {
                head = try file.read(at: offset, count: RecordBatchHeader.lengthPrefix)
            } catch {
                return nil
            }
        }
        guard head.count >= RecordBatchHeader.lengthPrefix else { return nil }
        return RecordBatchHeader.lengthPrefix
            + Int(head.integer(at: RecordBatchHeader.FieldOffset.batchLength, as: Int32.self))
    }
}
