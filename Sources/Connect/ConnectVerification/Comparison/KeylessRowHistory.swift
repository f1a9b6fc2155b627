/// The state machine that compares one row of a table with the table's topic, if the table has no key
/// (docs/design/capture.md).
///
/// Such a table can contain several identical copies of a row. The state machine therefore checks that the table and
/// the topic have the same number of copies. In the topic, an insert event adds a copy, and a delete event removes a
/// copy. An update event removes a copy of the old row and adds a copy of the new row.
///
/// In this type, the *window* is the range of topic offsets that were written during the table scan. The scan may or
/// may not have seen the changes at these offsets.
struct KeylessRowHistory {
    var copiesInTable: Int64 = 0

    /// The number of identical copies of this row that the topic had before the table scan. The number results from
    /// replaying the topic's events in offset order. Each insert event adds 1. Each delete event subtracts 1, unless
    /// the number is already 0.
    private var copiesInOffsetOrder: Int64 = 0
    /// The number of insert events minus the number of delete events for this row, among the records that were written
    /// before the table scan. Unlike `copiesInOffsetOrder`, this sum does not depend on the order of the records. The
    /// sum is used if the records are in several partitions, where their order is unknown.
    private var sum: Int64 = 0
    private var firstPartition: Int?
    private var isInSeveralPartitions = false
    /// The net change in the number of copies of this row during the table scan. Each insert event that was written to
    /// the topic during the scan adds 1, and each delete event subtracts 1. The value is nil if the row had no such
    /// event.
    private var changeInWindow: Int64?

    /// The number of identical copies of this row according to the topic's insert and delete events. Only the events
    /// that were written before the table scan began are counted. A table without a key can have several identical
    /// rows.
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
            // The row changed during the table scan, so the scan may or may not have seen the change. If the row has
            // several identical copies, it is then impossible to tell whether the topic has the right number of copies.
            // Return `equal` only if the row has at most one copy in the table, in the topic before the scan, and in
            // the topic after the scan.
            let counts = [copiesInTable, copiesInTopic, copiesInTopic + changeInWindow]
            return counts.allSatisfy { $0 == 0 || $0 == 1 } ? .equal : .undecided
        }
        if copiesInTable == copiesInTopic { return .equal }
        if truncations.isInWindow { return .undecided }
        return copiesInTable > copiesInTopic ? .onlyInTable : .onlyInTopic
    }
}
