internal import Model

/// The in-flight records of a share partition, as sorted and non-overlapping batches.
///
/// A batch usually covers one acquisition. Batches are split when a member acknowledges their records differently, and
/// merged when their states are equal again. Offsets between two batches were removed by compaction.
struct InFlightBatches: Sendable {
    private(set) var all: [InFlightBatch] = []

    var isEmpty: Bool { all.isEmpty }

    /// True if the in-flight batches are non-empty, sorted, non-overlapping and fully merged. Used in assertions.
    var areInOrder: Bool {
        zip(all, all.dropFirst()).allSatisfy { $0.end <= $1.first && !$1.canMergeAfter($0) }
            && all.allSatisfy { $0.first < $0.end }
    }

    /// Returns the index of the first batch that ends after `offset`, or the number of batches if there is none.
    func index(from offset: Offset) -> Int {
        all.firstIndexAfter { $0.end > offset }
    }

    /// Appends an in-flight batch, merging it with the last one if possible.
    mutating func append(_ run: InFlightBatch) {
        precondition(run.first < run.end, "an in-flight batch must not be empty")
        guard let last = all.last else {
            all.append(run)
            return
        }
        precondition(last.end <= run.first, "in-flight batches must be appended in offset order")
        if run.canMergeAfter(last) { all[all.count - 1].end = run.end } else { all.append(run) }
    }

    /// Applies `body` to every in-flight batch in `range`. Batches that cross the range's bounds are split first.
    mutating func change(_ range: Range<Offset>, _ body: (inout InFlightBatch) -> Void) {
        split(at: range.lowerBound)
        split(at: range.upperBound)
        let begin = index(from: range.lowerBound)
        var end = begin
        while end < all.count, all[end].first < range.upperBound {
            body(&all[end])
            end += 1
        }
        mergeAdjacent(begin..<end)
    }

    /// Applies `body` to every in-flight batch in place. `body` returns true if it changed the batch.
    mutating func changeAll(_ body: (inout InFlightBatch) -> Bool) {
        var isChanged = false
        for index in all.indices where body(&all[index]) { isChanged = true }
        if isChanged { mergeAdjacent(all.indices) }
    }

    /// Removes all records below `offset`.
    mutating func removeAll(below offset: Offset) {
        split(at: offset)
        all.removeFirst(index(from: offset))
    }

    /// Removes all records at or above `offset`.
    mutating func removeAll(from offset: Offset) {
        split(at: offset)
        all.removeSubrange(index(from: offset)...)
    }

    private mutating func split(at offset: Offset) {
        let index = index(from: offset)
        guard index < all.count, all[index].first < offset else { return }
        var rest = all[index]
        rest.first = offset
        all[index].end = offset
        all.insert(rest, at: index + 1)
    }

    /// Merges adjacent batches that have equal state, within the index range and at its two edges.
    private mutating func mergeAdjacent(_ range: Range<Int>) {
        let end = min(range.upperBound + 1, all.count)
        var retained = max(range.lowerBound - 1, 0)
        guard retained + 1 < end else { return }
        for index in retained + 1..<end {
            if all[index].canMergeAfter(all[retained]) {
                all[retained].end = all[index].end
            } else {
                retained += 1
                if retained != index { all[retained] = all[index] }
            }
        }
        all.removeSubrange(retained + 1..<end)
    }
}
