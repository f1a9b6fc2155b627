internal import LogStorage
package import Model

extension Partition {
    /// Returns the log end offset, and the end offsets of the latest `epochCount` leader epochs in ascending order.
    ///
    /// An epoch in which this replica led without appending a record is omitted, because such an epoch does not make
    /// the log any more complete.
    package func logSummary(epochCount: Int) -> (endOffset: Offset, epochEnds: [OffsetAndEpoch]) {
        var epochEnds: [OffsetAndEpoch] = []
        var end = log.logEndOffset
        for entry in log.epochEntries.reversed() where entry.startOffset < end {
            guard epochEnds.count < epochCount else { break }
            epochEnds.append(OffsetAndEpoch(offset: end, epoch: entry.epoch))
            end = entry.startOffset
        }
        return (log.logEndOffset, epochEnds.reversed())
    }
}
