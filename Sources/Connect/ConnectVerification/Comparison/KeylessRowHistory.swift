/// The state machine that decides whether a table without a key and its topic have the same number of copies of one row
/// (docs/design/capture.md). An insert event adds a copy, a delete event removes a copy, and an update event does both.
///
/// The *window* is the range of the topic's offsets whose changes the table scan may or may not have seen.
struct KeylessRowHistory {
    var copiesInTable: Int64 = 0

    /// The number of copies of the row that the topic had before the table scan, counted in offset order. Each insert
    /// event adds 1. Each delete event subtracts 1, unless the count is already 0.
    private var copiesInOffsetOrder: Int64 = 0
    /// The number of insert events minus the number of delete events for this row, among the records that were written
    /// before the table scan. Unlike `copiesInOffsetOrder`, this sum does not depend on the order of the records. The
    /// sum is used if the records are in several partitions, where their order is unknown.
    private var sum: Int64 = 0
    private var firstPartition: Int?
    private var isInSeveralPartitions = false
    /// The number of insert events minus the number of delete events for this row, among the records that were written
    /// during the table scan. The value is nil if no such record affects the row.
    private var changeInWindow: Int64?

    /// The number of copies of the row that the topic had before the table scan began.
    var copiesInTopic: Int64 { isInSeveralPartitions ? max(sum, 0) : copiesInOffsetOrder }

    /// Updates the count of identical rows for one record of the topic. `change` is 1 if the record inserts the row,
    /// and -1 if the record deletes the row.
    mutating func apply(
        _ change: Int64, from record: TopicRecordOrigin, truncations: TruncateEvents
    ) {
        if let truncate = truncations.latest, record.precedes(truncate) { return }
        guard !record.isInWindow else { return changeInWindow = (changeInWindow ?? 0) + change }
        firstPartition = firstPartition ?? record.partition
        if firstPartition != record.partition { isInSeveralPartitions = true }
        sum += change
        copiesInOffsetOrder = max(copiesInOffsetOrder + change, 0)
    }

    func verdict(truncations: TruncateEvents) -> KeyHistory.Verdict {
        if truncations.isInWindow, copiesInTable == 0 { return .equal }
        if let changeInWindow {
            // The row changed during the table scan, so the scan may or may not have seen the change. With several
            // identical rows, it is then impossible to tell whether the topic has the right number of copies. The
            // result is therefore `equal` only if every count is 0 or 1.
            let counts = [copiesInTable, copiesInTopic, copiesInTopic + changeInWindow]
            return counts.allSatisfy { $0 == 0 || $0 == 1 } ? .equal : .undecided
        }
        if copiesInTable == copiesInTopic { return .equal }
        if truncations.isInWindow { return .undecided }
        return copiesInTable > copiesInTopic ? .onlyInTable : .onlyInTopic
    }
}
