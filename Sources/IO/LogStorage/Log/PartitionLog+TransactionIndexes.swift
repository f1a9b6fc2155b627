internal import Bytes
internal import Model
internal import Ports
internal import ProducerState
internal import Records

/// Rebuilding the transaction indexes that are missing, incomplete or corrupt (decision 0220). Without its index entry,
/// an aborted transaction would be visible to `read_committed` consumers.
extension PartitionLog {
    /// Returns the base offsets of the segments whose transaction index has fewer entries than its marker records.
    /// Call this before recovery changes the indexes.
    func incompleteTransactionIndexes() throws(LogError) -> Set<Offset> {
        var incomplete: Set<Offset> = []
        for marker in markers.sorted() where marker.kind == .abortedTransactions {
            let name = SegmentFileName(marker.first, .transactionIndex).description
            var store = IndexStore(
                fileSystem: fileSystem, path: PathName.join(directory, name),
                entrySize: AbortedTransaction.size)
            do throws(LogError) {
                if try store.load() < marker.second { incomplete.insert(marker.first) }
            } catch {
                guard Segment.isIndexError(error) else { throw error }
                incomplete.insert(marker.first)
            }
        }
        return incomplete
    }

    /// Rebuilds the transaction indexes that are corrupt, and the indexes for which `isIncomplete` is true. Each index
    /// is replaced atomically and durably, so an interrupted rebuild is repeated at the next startup.
    func rebuildTransactionIndexes(now: Timestamp, isIncomplete: (Segment) -> Bool) throws(LogError)
    {
        var earlier: ProducerStateTable?
        for segment in segments where segment.isOnDisk {
            guard try !segment.loadTransactionIndex() || isIncomplete(segment) else { continue }
            var table = try producerState(before: segment, from: earlier, now: now)
            let aborted = try replay(segment, into: &table)
            earlier = table
            let hasFile = fileSystem.exists(segment.path(.transactionIndex))
            guard hasFile || !aborted.isEmpty else { continue }
            try segment.transactionIndex.replace(with: aborted)
            recoveryReport.repairedFiles.append(segment.path(.transactionIndex))
        }
    }

    /// Returns the producer state at the start of `segment`, without changing the log's own producer state.
    ///
    /// - Parameter earlier: The state at a lower offset, which is used unless a snapshot is closer.
    func producerState(
        before segment: Segment, from earlier: ProducerStateTable? = nil, now: Timestamp
    ) throws(LogError) -> ProducerStateTable {
        var table = earlier ?? ProducerStateTable(expiration: configuration.producerExpiration)
        for offset in snapshots.reversed()
        where offset <= segment.baseOffset && offset > table.mapEndOffset {
            if let loaded = try readSnapshot(offset, now) { table = loaded }
        }
        for previous in segments
        where previous.baseOffset < segment.baseOffset && previous.nextOffset > table.mapEndOffset {
            _ = try replay(previous, into: &table)
        }
        return table
    }

    /// Applies the batches of `segment` to `table`, and returns the transactions that they abort.
    func replay(
        _ segment: Segment, into table: inout ProducerStateTable
    ) throws(LogError) -> [AbortedTransaction] {
        guard segment.size > 0 else { return [] }
        // The file of the active segment may have writes that the next flush must sync.
        defer { if segment !== active { segment.release() } }
        var aborted: [AbortedTransaction] = []
        try forEachBatch(of: segment, from: table.mapEndOffset, upTo: segment.nextOffset) {
            if let entry = table.apply($0, marker: $1)?.abortedTransaction { aborted.append(entry) }
        }
        table.highWatermarkAdvanced(to: segment.nextOffset)
        return aborted
    }
}
