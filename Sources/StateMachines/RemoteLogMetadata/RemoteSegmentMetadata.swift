public import Bytes
public import Model

/// The state of a remote segment. The raw values are the values in Kafka's records.
public enum RemoteSegmentState: Int8, Sendable {
    case copyStarted, copyFinished, deleteStarted, deleteFinished

    /// Returns true if a segment in this state may change to `next`. Repeating a state is allowed.
    func allows(_ next: RemoteSegmentState) -> Bool {
        switch next {
        case .copyStarted: self == .copyStarted
        case .copyFinished: self == .copyStarted || self == .copyFinished
        case .deleteStarted: self != .deleteFinished
        case .deleteFinished: self == .deleteStarted || self == .deleteFinished
        }
    }
}

/// A leader epoch and the offset of its first record.
public struct EpochStart: Hashable, Sendable {
    public let epoch: LeaderEpoch
    public let startOffset: Offset

    public init(_ epoch: LeaderEpoch, at startOffset: Offset) {
        (self.epoch, self.startOffset) = (epoch, startOffset)
    }
}

/// The description of one attempt to upload a segment (Kafka's `RemoteLogSegmentMetadata`).
public struct RemoteSegmentMetadata: Sendable {
    /// The fields that most segments do not need. These fields are stored in a separate object, so that a typical
    /// segment needs no heap allocation.
    private final class Details: Sendable {
        let leaderEpochs: [EpochStart]
        let customMetadata: SharedBytes?
        let transactionIndexChecksum: UInt32?

        init(_ leaderEpochs: [EpochStart], _ customMetadata: SharedBytes?, _ checksum: UInt32?) {
            (self.leaderEpochs, self.customMetadata) = (leaderEpochs, customMetadata)
            transactionIndexChecksum = checksum
        }
    }

    public let id: UUID
    public let startOffset: Offset
    /// The last offset of the segment, inclusive.
    public let endOffset: Offset
    public let maxTimestamp: Timestamp
    private var details: Details?
    /// The size of the segment in bytes, before compression and encryption.
    public let size: Int32
    /// The leader epoch of the segment's last record.
    public let lastEpoch: LeaderEpoch
    public internal(set) var state = RemoteSegmentState.copyStarted
    /// False if the segment is known to contain no abort markers.
    public let hasTransactionIndex: Bool

    /// Creates the metadata of a segment in the state `copyStarted`. Returns nil if the offsets, the size or the epochs
    /// are invalid.
    ///
    /// - Parameter leaderEpochs: The epochs in ascending order. Epochs without records in the segment are dropped.
    public init?(
        id: UUID, offsets: Range<Offset>, maxTimestamp: Timestamp, size: Int32,
        leaderEpochs: [EpochStart], hasTransactionIndex: Bool,
        transactionIndexChecksum: UInt32? = nil
    ) {
        var epochs: [EpochStart] = []
        for entry in leaderEpochs where entry.startOffset < offsets.upperBound {
            let start = max(entry.startOffset, offsets.lowerBound)
            if let last = epochs.last, last.epoch >= entry.epoch || last.startOffset > start {
                return nil
            }
            if epochs.last?.startOffset == start { epochs.removeLast() }
            epochs.append(EpochStart(entry.epoch, at: start))
        }
        guard let last = epochs.last, !offsets.isEmpty, offsets.lowerBound >= .zero, size >= 0
        else { return nil }
        self.id = id
        startOffset = offsets.lowerBound
        endOffset = offsets.upperBound - 1
        self.maxTimestamp = maxTimestamp
        self.size = size
        lastEpoch = last.epoch
        self.hasTransactionIndex = hasTransactionIndex
        if last.startOffset != startOffset || transactionIndexChecksum != nil {
            details = Details(epochs, nil, transactionIndexChecksum)
        }
    }

    public var offsets: Range<Offset> { startOffset..<endOffset.next }

    /// The epochs that have records in the segment, in ascending order. The list is never empty.
    public var leaderEpochs: [EpochStart] {
        details?.leaderEpochs ?? [EpochStart(lastEpoch, at: startOffset)]
    }

    /// The custom metadata that the storage back end returned for the upload (KIP-917), or nil.
    public internal(set) var customMetadata: SharedBytes? {
        get { details?.customMetadata }
        set { details = Details(leaderEpochs, newValue, transactionIndexChecksum) }
    }

    /// The CRC-32C of the transaction index, or nil if the index is empty or Apache Kafka has uploaded the segment.
    var transactionIndexChecksum: UInt32? { details?.transactionIndexChecksum }

    /// Returns the highest offset at which both segments have the same leader epoch, or nil if there is no such offset.
    public func lastOffset(sharedWith other: RemoteSegmentMetadata) -> Offset? {
        let epochStarts = (leaderEpochs + other.leaderEpochs).map(\.startOffset)
        return ([min(endOffset, other.endOffset)] + epochStarts.map { $0 - 1 }).filter {
            epoch(at: $0) != nil && epoch(at: $0) == other.epoch(at: $0)
        }.max()
    }

    /// Returns the leader epoch of the record at `offset`, or nil if the segment does not contain the offset.
    public func epoch(at offset: Offset) -> LeaderEpoch? {
        offset > endOffset ? nil : leaderEpochs.last { $0.startOffset <= offset }?.epoch
    }
}
