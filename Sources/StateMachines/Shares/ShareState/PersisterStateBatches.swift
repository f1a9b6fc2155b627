public import Model

/// A range of consecutive records that have the same delivery state and delivery count.
public struct PersisterStateBatch: Equatable, Sendable {
    public let first: Offset
    /// The last offset, inclusive.
    public fileprivate(set) var last: Offset
    /// The delivery state in Kafka's encoding: 0 is available, 2 is acknowledged, 3 is archiving and 4 is archived.
    public let deliveryState: Int8
    public let deliveryCount: Int16

    /// Returns nil if the offsets do not form a valid range.
    public init?(first: Offset, last: Offset, deliveryState: Int8, deliveryCount: Int16) {
        guard first >= .zero, first <= last, last < Offset(.max) else { return nil }
        self.first = first
        self.last = last
        self.deliveryState = deliveryState
        self.deliveryCount = deliveryCount
    }

    /// Returns the part of the batch within `from...through`, or nil if they do not overlap.
    fileprivate func clamped(from: Offset, through: Offset) -> PersisterStateBatch? {
        PersisterStateBatch(
            first: max(first, from), last: min(last, through), deliveryState: deliveryState,
            deliveryCount: deliveryCount)
    }

    /// A key that orders state batches by delivery progress: first by delivery count, then by delivery state.
    private var progress: (Int16, Int8) { (deliveryCount, deliveryState) }

    fileprivate func isFurther(than other: PersisterStateBatch) -> Bool {
        progress > other.progress
    }

    fileprivate func isContinued(by next: PersisterStateBatch) -> Bool {
        last.next == next.first && progress == next.progress
    }
}

/// A sorted list of non-overlapping state batches, in which adjacent batches with equal state are merged. Kafka merges
/// batches in `PersisterStateBatchCombiner`.
public struct PersisterStateBatches: Equatable, Sendable {
    public private(set) var list: [PersisterStateBatch] = []

    public init() {}

    public init(_ batches: [PersisterStateBatch]) {
        for batch in batches { add(batch) }
    }

    /// Merges a batch into the list. For each offset the higher delivery count wins, then the higher state, regardless
    /// of arrival order. Retried or reordered requests are therefore harmless.
    public mutating func add(_ batch: PersisterStateBatch) {
        // Include adjacent batches, because they may merge with the new one.
        let begin = list.firstIndexAfter { $0.last.next >= batch.first }
        let end = list.firstIndexAfter { $0.first > batch.last.next }
        var merged: [PersisterStateBatch] = []
        func take(_ next: PersisterStateBatch?) {
            guard let next else { return }
            if merged.last?.isContinued(by: next) == true {
                merged[merged.count - 1].last = next.last
            } else {
                merged.append(next)
            }
        }
        var open = batch.first
        for known in list[begin..<end] {
            take(known.clamped(from: .zero, through: batch.first - 1))
            take(batch.clamped(from: open, through: known.first - 1))
            if let shared = known.clamped(from: batch.first, through: batch.last) {
                let isRetained = shared.isFurther(than: batch)
                take(isRetained ? shared : batch.clamped(from: shared.first, through: shared.last))
            }
            open = max(open, known.last.next)
            take(known.clamped(from: batch.last.next, through: known.last))
        }
        take(batch.clamped(from: open, through: batch.last))
        list.replaceSubrange(begin..<end, with: merged)
    }

    /// Removes the delivery state of all offsets at or above `end`.
    mutating func removeAll(from end: Offset) {
        list = list.compactMap { $0.clamped(from: .zero, through: end - 1) }
    }

    /// The number of acknowledged or archived records.
    var finishedCount: Int64 {
        list.filter { $0.deliveryState == 2 || $0.deliveryState == 4 }
            .reduce(0) { $0 + ($1.last.next - $1.first) }
    }

    /// Removes all offsets below `start`.
    public mutating func removeAll(below start: Offset) {
        let firstRetained = list.firstIndexAfter { $0.last >= start }
        list.removeSubrange(..<firstRetained)
        guard let first = list.first, first.first < start else { return }
        list[0] = first.clamped(from: start, through: first.last) ?? first
    }
}
