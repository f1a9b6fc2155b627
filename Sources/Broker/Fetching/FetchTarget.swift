internal import Bytes
internal import Model
internal import Ports
internal import Records

/// How a fetch request names a topic: by name below v13, by id from then on (KIP-516).
enum TopicReference: Hashable, Sendable {
    case name(Identifier)
    case id(TopicID)

    /// What the asker is told where there is no such topic.
    var errorIfUnknown: ErrorCode {
        switch self {
        case .name: .unknownTopicOrPartition
        case .id: .unknownTopicId
        }
    }
}

/// A partition as a fetch request names it.
struct FetchKey: Hashable, Sendable {
    let topic: TopicReference
    let partition: Int32
}

/// One partition that a client or follower asks for.
struct FetchTarget: Sendable {
    let key: FetchKey
    var fetchOffset: Offset
    var maxBytes: Int
    /// `.none`: no check wanted.
    var currentLeaderEpoch: LeaderEpoch
    /// `.none` from clients that do not tell.
    var lastFetchedEpoch: LeaderEpoch
    /// Where a follower's log begins; `.none` from consumers.
    var logStartOffset = Offset.none
    /// What a follower knows to be committed, if it wants to hear at once of more (KIP-1166); `.max` if not.
    var knownHighWatermark = Offset(.max)
    /// A follower asks that has no room for more.
    var isForFull = false
    /// Its session has told the asker to cut his log: what he said before is no promise, even if retention takes the
    /// place where the two logs part.
    var hasDiverged = false

    /// Whether the asker would learn from `highWatermark`: its own lies inside its own log.
    func lacks(_ highWatermark: Offset) -> Bool {
        min(highWatermark, fetchOffset) > knownHighWatermark
    }
}

/// Where a consumer is, for reading from a near replica (KIP-392).
struct ClientPlace: Equatable, Sendable {
    /// Empty if it does not tell.
    let rack: Identifier
    /// The name of the listener that it came to.
    let listener: String
    /// It calls itself replica -2: a tool that looks at what each replica has.
    var isTool = false
}

/// Who fetches, and what it may see.
enum FetchReader: Equatable, Sendable {
    /// Up to the high watermark or, read_committed, the last stable offset. One without a place is served by
    /// leaders only.
    case consumer(readCommitted: Bool, at: ClientPlace?)
    /// Up to the log's end; its fetch offset acknowledges everything below.
    case follower(BrokerID, BrokerEpoch)

    var isFollower: Bool {
        if case .follower = self { true } else { false }
    }
}

/// What one partition answers.
struct FetchAnswer: Sendable {
    struct Aborted: Sendable, Equatable {
        let producerID: ProducerID
        let firstOffset: Offset
    }

    struct Leader: Sendable, Equatable {
        let id: BrokerID
        let epoch: LeaderEpoch
    }

    var error: ErrorCode = .none
    var highWatermark: Offset = .none
    var lastStableOffset: Offset = .none
    var logStartOffset: Offset = .none
    var divergingEpoch: OffsetAndEpoch?
    /// Told with NOT_LEADER_OR_FOLLOWER and FENCED_LEADER_EPOCH (KIP-951).
    var currentLeader: Leader?
    /// Where the consumer shall go on reading; there are no records then.
    var preferredReplica: BrokerID?
    /// Tells a follower of a high watermark that it wants to know at once.
    var tellsHighWatermark = false
    /// Nil where the answer has no list, as for read_uncommitted.
    var abortedTransactions: [Aborted]?
    /// Whole batches, in order.
    var records: [OutgoingPiece] = []
    /// The limit of the whole answer left no room for all of them.
    private(set) var isCut = false
    /// That limit, not the partition's own, kept whole batches out when they were read: there is no use in waiting.
    var isFull = false
    /// True if a size limit left out records that the reader may see.
    var hasMore = false
    /// True if acknowledged records become visible with the leader's next syncs (see `ReadBarrier`).
    var lacksAcknowledged = false
    /// Up to where the reader may see, at the time of reading: a change past it is worth waking for.
    var readableEnd: Offset = .none
    /// Present if reading again would bring nothing, and do nothing, until the partition changes.
    var settled: Settled?

    var recordBytes: Int { records.reduce(0) { $0 + $1.count } }

    /// Whether the client should hear this at once, however little data there is.
    var isUrgent: Bool {
        error != .none || divergingEpoch != nil || preferredReplica != nil || tellsHighWatermark
    }

    /// Whether something is wrong here: not with who asks, nor with what changes in a cluster that works.
    var isFailure: Bool { error != .none && !Self.refusals.contains(error) }

    private static let refusals: Set<ErrorCode> = [
        .offsetOutOfRange, .unknownTopicOrPartition, .unknownTopicId, .inconsistentTopicId,
        .notLeaderOrFollower, .replicaNotAvailable, .unknownLeaderEpoch, .fencedLeaderEpoch,
        .kafkaStorageError,
    ]

    static func failure(_ error: ErrorCode, leader: Leader? = nil) -> FetchAnswer {
        var answer = FetchAnswer()
        answer.error = error
        answer.currentLeader = leader
        return answer
    }

    /// Cuts the records to `limit` bytes. A cut batch at the end is legal; readers ignore it. Where not even the first
    /// fits none are left: readers would fail, for it looks as if it never will.
    mutating func limitRecords(to limit: Int) {
        isCut = true
        guard let first = records.first, let size = Self.firstBatchBytes(of: first), size <= limit
        else {
            records = []
            return
        }
        var room = limit
        var kept: [OutgoingPiece] = []
        for piece in records where room > 0 {
            if piece.count <= room {
                kept.append(piece)
                room -= piece.count
                continue
            }
            switch piece {
            case .bytes(let bytes): kept.append(.bytes(bytes[0..<room]))
            case .file(let file, let offset, _, let check):
                kept.append(.file(file, offset: offset, count: room, check: check))
            }
            room = 0
        }
        records = kept
    }

    /// The size of the batch that a piece begins with; nil if it cannot be read, which its next reader will tell of.
    private static func firstBatchBytes(of piece: OutgoingPiece) -> Int? {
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
            + Int(head.integer(at: RecordBatchHeader.At.batchLength, as: Int32.self))
    }
}
