extension TablePosition {
    /// The position of the next epoch for a table whose topic was replaced. It has no offsets, so the table keeps its
    /// rows until a copy replaces them.
    package var afterLostTopic: TablePosition {
        var next = TablePosition(owner: owner, epoch: epoch + 1)
        next.supersededConnectors = supersededConnectors
        next.defect = TableDefect(
            "The table's topic does not continue at the table's position, so the table lacks changes.",
            copyRequest: nil)
        return next
    }

    /// The reason why the table must not take events before a copy, or nil if it may.
    package var reasonToAwaitCopy: String? { partitions.isEmpty ? defect?.reason : nil }
}
