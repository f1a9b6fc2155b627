internal import Model

/// A range of acquired offsets in one partition, with its acknowledgement state.
struct AcquiredOffsets: Hashable, Sendable {
    enum AcknowledgementState: Hashable, Sendable {
        /// The record is not acknowledged yet. It may or may not have been delivered to the application.
        case pending
        /// The log has no readable record at these offsets.
        case gap
        case acknowledged(AcknowledgeType)

        /// The acknowledgement type in the wire protocol, or nil if the record is not acknowledged yet.
        var wireType: Int8? {
            switch self {
            case .pending: nil
            case .gap: 0
            case .acknowledged(let type): type.rawValue
            }
        }
    }

    let first: Offset
    let last: Offset
    var mark: AcknowledgementState
    /// The record, or nil for a gap or a corrupt range. If set, `first` and `last` both equal its offset.
    let record: ShareRecord?
}

/// The partition leader, share session and partition from which offsets were acquired. The acquisition locks are
/// released when that session ends.
struct AcquisitionSource: Hashable, Sendable {
    let node: BrokerID
    /// The sequence number of the share session in which the offsets were acquired (`LeaderState.sessionCount`).
    let session: Int
    let partition: TopicPartition
    let topicID: TopicID
}

/// The offsets that a share consumer acquired from one partition in one share session, in ascending order.
struct AcquiredPartitionRecords: Hashable, Sendable {
    let source: AcquisitionSource
    var items: [AcquiredOffsets]

    var recordCount: Int { items.count { $0.record != nil } }

    /// The number of unacknowledged records.
    var pendingCount: Int { items.count { $0.mark == .pending } }

    /// Returns the index of the unacknowledged record at `offset`, or nil if there is none.
    func index(ofPending offset: Offset) -> Int? {
        let index = items.firstIndexAfter { $0.last >= offset }
        guard index < items.count, items[index].first == offset, items[index].mark == .pending
        else { return nil }
        return index
    }

    /// Adds acquired offset ranges and keeps all ranges in ascending order.
    mutating func add(_ more: some Sequence<AcquiredOffsets>) {
        let end = items.count
        items += more
        guard end > 0, end < items.count, items[end].first <= items[end - 1].last else { return }
        items.sort { $0.first < $1.first }
    }

    /// Removes and returns the acquired offset ranges that have been acknowledged or are gaps.
    mutating func takeAcknowledged() -> [AcquiredOffsets] {
        let marked = items.filter { $0.mark != .pending }
        if !marked.isEmpty { items.removeAll { $0.mark != .pending } }
        return marked
    }

    mutating func acceptAll() {
        for index in items.indices where items[index].mark == .pending {
            items[index].mark = .acknowledged(.accept)
        }
    }
}

/// Queued or in-flight acknowledgements for one partition in one share session.
struct OutgoingAcknowledgements: Hashable, Sendable {
    /// Consecutive offsets with the same acknowledgement type, which form one acknowledgement batch in a request.
    struct AcknowledgementBatch: Hashable, Sendable {
        let first: Offset
        var last: Offset
        let type: Int8
    }

    /// A sequence number that increases in the order in which acknowledgements are queued.
    let number: UInt64
    let source: AcquisitionSource
    let items: [AcquiredOffsets]
    let deadline: Instant

    var hasRenewals: Bool { items.contains { $0.mark == .acknowledged(.renew) } }

    /// Merges acquired offset ranges into acknowledgement batches, in ascending order and without overlaps.
    static func mergeIntoBatches(_ items: some Sequence<AcquiredOffsets>) -> [AcknowledgementBatch]
    {
        var batches: [AcknowledgementBatch] = []
        for item in items.sorted(by: { $0.first < $1.first }) {
            guard let type = item.mark.wireType else { continue }
            if let last = batches.last {
                // An offset can be acquired again after its lock expired. The leader keeps one state for it, so send it
                // once.
                guard item.first > last.last else { continue }
                if last.type == type, last.last.next == item.first {
                    batches[batches.count - 1].last = item.last
                    continue
                }
            }
            batches.append(
                AcknowledgementBatch(first: item.first, last: item.last, type: type))
        }
        return batches
    }

    /// Returns the acknowledgement result to report to the application. Gaps and corrupt ranges are omitted. Returns
    /// nil if the acknowledgements cover no delivered record.
    func outcome(_ failure: ClientError?) -> AcknowledgementOutcome? {
        let ranges = Self.mergeIntoBatches(items.lazy.filter { $0.record != nil }).compactMap {
            run in
            AcknowledgeType(rawValue: run.type).map {
                AcknowledgedRange(offsets: run.first...run.last, type: $0)
            }
        }
        guard !ranges.isEmpty else { return nil }
        return AcknowledgementOutcome(
            partition: source.partition, ranges: ranges, failure: failure)
    }
}
