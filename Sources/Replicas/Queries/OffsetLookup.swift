internal import LogManager
package import LogStorage
package import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Synchronization

/// Looks up an offset in a local replica, by timestamp or by one of the special positions of ListOffsets.
package enum OffsetLookup {
    /// The negative timestamp values that select a special offset.
    package enum Position {
        package static let latest: Int64 = -1
        static let earliest: Int64 = -2
        static let maxTimestamp: Int64 = -3
        static let earliestLocal: Int64 = -4
        static let latestTiered: Int64 = -5
        static let earliestPendingUpload: Int64 = -6

        /// Returns the first request version that supports `timestamp`, or nil if no version does.
        static func firstVersion(of timestamp: Int64) -> Int16? {
            switch timestamp {
            case latest, earliest, 0...: 0
            case maxTimestamp: 7
            case earliestLocal: 8
            case latestTiered: 9
            case earliestPendingUpload: 11
            default: nil
            }
        }
    }

    package struct Question: Sendable {
        package let index: Int32
        package let timestamp: Int64
        package let currentLeaderEpoch: LeaderEpoch
        package let reader: FetchReader
        package let version: Int16
        /// Whether the request names this partition more than once, which Kafka rejects.
        package var isDuplicate = false
        /// The offset from which a search by timestamp continues.
        var searchStart = Offset.zero

        package init(
            index: Int32, timestamp: Int64, currentLeaderEpoch: LeaderEpoch, reader: FetchReader,
            version: Int16
        ) {
            self.index = index
            self.timestamp = timestamp
            self.currentLeaderEpoch = currentLeaderEpoch
            self.reader = reader
            self.version = version
        }
    }

    /// The number of large batches that one loop may have waiting for a search on a background thread.
    static let backgroundSearchesMax = 64

    package struct Answer: Sendable {
        package let index: Int32
        package var error = ErrorCode.none
        package var timestamp: Int64 = -1
        package var offset: Int64 = -1
        package var epoch: Int32 = -1

        package init(
            index: Int32, error: ErrorCode = .none, timestamp: Int64 = -1, offset: Int64 = -1,
            epoch: Int32 = -1
        ) {
            self.index = index
            self.error = error
            self.timestamp = timestamp
            self.offset = offset
            self.epoch = epoch
        }
    }

    /// Replies for a partition of this loop. A batch that is too large to decompress on the loop is searched on the
    /// background thread of its log directory.
    package static func answer(
        _ replicaManager: ReplicaManager, _ key: PartitionKey, _ question: Question,
        reply: @escaping (Answer) -> Void
    ) {
        var large: BatchTimestampSearch?
        let answer = answer(replicaManager, key, question, large: &large)
        guard let large, let partition = replicaManager.partitions[key] else { return reply(answer) }
        guard replicaManager.backgroundSearches < backgroundSearchesMax else {
            return reply(Answer(index: question.index, error: .leaderNotAvailable))
        }
        replicaManager.backgroundSearches += 1
        let (node, epoch) = (replicaManager.context.node, partition.assigned.leaderEpoch)
        let resume = LoopBound((replicaManager: replicaManager, reply: reply), on: replicaManager.context.loop)
        partition.directory.background.perform {
            let result = node.largeDecompression.withLock { _ in
                Result { () throws(LogError) in try large.run() }
            }
            resume.post { state in
                let (replicaManager, reply) = state
                replicaManager.backgroundSearches -= 1
                var answer = Answer(index: question.index)
                // The log may have been truncated since the batch was read.
                guard let partition = replicaManager.partitions[key], partition.assigned.leaderEpoch == epoch
                else { return reply(Answer(index: question.index, error: .notLeaderOrFollower)) }
                switch result {
                case .failure(let error): answer.error = partition.errorCode(reading: error)
                case .success(let found?): tell(found, of: partition, question, &answer)
                case .success(nil):
                    var next = question
                    next.searchStart = large.nextOffset
                    return Self.answer(replicaManager, key, next, reply: reply)
                }
                reply(answer)
            }
        }
    }

    /// Looks up the offset in a partition that this event loop owns.
    ///
    /// - Parameter large: Set if a search by timestamp stopped at a large batch. The result is then incomplete.
    package static func answer(
        _ replicaManager: ReplicaManager, _ key: PartitionKey, _ question: Question,
        large: inout BatchTimestampSearch?
    ) -> Answer {
        var answer = Answer(index: question.index)
        guard let first = Position.firstVersion(of: question.timestamp), question.version >= first
        else {
            answer.error = .unsupportedVersion
            return answer
        }
        guard let partition = replicaManager.partitions[key] else {
            answer.error = replicaManager.absence(of: key).error
            return answer
        }
        let refusal = partition.refusal(
            currentLeaderEpoch: question.currentLeaderEpoch, to: question.reader)
        if let refusal {
            answer.error = refusal.error
            return answer
        }
        let readsFiles = question.timestamp >= 0 || question.timestamp == Position.maxTimestamp
        guard !readsFiles || replicaManager.descriptors.mayOpenFiles() else {
            // librdkafka retries after LEADER_NOT_AVAILABLE but not after KAFKA_STORAGE_ERROR.
            answer.error = .leaderNotAvailable
            return answer
        }
        do throws(LogError) {
            large = try look(in: partition, question, &answer)
        } catch {
            answer.error = partition.errorCode(reading: error)
        }
        return answer
    }

    private static func look(
        in partition: Partition, _ question: Question, _ answer: inout Answer
    ) throws(LogError) -> BatchTimestampSearch? {
        let log = partition.log
        switch question.timestamp {
        case Position.latest:
            if let unavailable = unavailability(of: partition, question) {
                answer.error = unavailable
                return nil
            }
            tell(partition.readableEnd(for: question.reader), of: partition, &answer)
            answer.epoch = partition.leader?.leaderEpoch.rawValue ?? -1
        case Position.earliest, Position.earliestLocal:
            tell(log.logStartOffset, of: partition, &answer)
        case Position.latestTiered, Position.earliestPendingUpload:
            // Tiered storage is not supported, so the offset stays -1.
            break
        case Position.maxTimestamp, 0...:
            let target =
                question.timestamp >= 0 ? Timestamp(question.timestamp) : log.largestTimestamp
            var result = TimestampSearch.finished(nil)
            if let target {
                result = try log.search(
                    target, from: question.searchStart, decompressedMax: LargeBatches.unpackedMin)
            }
            switch result {
            case .finished(let found): tell(found, of: partition, question, &answer)
            case .largeBatch(let search): return search
            }
        default:
            answer.error = .unsupportedVersion
        }
        return nil
    }

    /// Returns a retriable error while a new leader's high watermark may be lower than one that clients have already
    /// seen. Until then the leader cannot report the latest offset or that no record matches (KIP-207).
    private static func unavailability(of partition: Partition, _ question: Question) -> ErrorCode?
    {
        let isCurrent =
            question.reader.isFollower || partition.leader?.isHighWatermarkCurrent ?? true
        return isCurrent ? nil : question.version >= 5 ? .offsetNotAvailable : .leaderNotAvailable
    }

    private static func tell(
        _ found: TimestampOffset?, of partition: Partition, _ question: Question,
        _ answer: inout Answer
    ) {
        guard let found, found.offset < partition.readableEnd(for: question.reader) else {
            answer.error = unavailability(of: partition, question) ?? .none
            return
        }
        answer.timestamp = found.timestamp.rawValue
        tell(found.offset, of: partition, &answer)
    }

    private static func tell(_ offset: Offset, of partition: Partition, _ answer: inout Answer) {
        answer.offset = offset.rawValue
        answer.epoch = (partition.log.epoch(at: offset) ?? .none).rawValue
    }
}
