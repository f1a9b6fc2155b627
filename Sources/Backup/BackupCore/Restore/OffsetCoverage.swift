internal import Bytes
package import Model
internal import Records

/// Verifies a backup chain. The stored record batches must be valid, and must cover all offsets of every restore point.
package struct OffsetCoverage: Sendable {
    /// The offsets that retention removed from the source cluster before the backup could copy them.
    package private(set) var missed: [(partition: TopicPartition, offsets: Range<Offset>)] = []
    package private(set) var batchCount: Int64 = 0
    package private(set) var state = BackupState()
    /// For each log, the contiguous range of offsets that ends with the log's newest chunk.
    private var covered: [LogID: Range<Offset>] = [:]
    /// True if `state` reflects all backup objects that have been processed so far. Skipping an unreadable object sets
    /// the value to false. The value becomes true again at the next checkpoint.
    package private(set) var hasState = false
    private var hasSkipped = false

    package init() {}

    /// Returns the sequence number of the backup object at which a check for missing offsets must start.
    ///
    /// A check must start at a checkpoint. The result is the last checkpoint before `sequence`, or 0 if `sequence`
    /// is 0. Pass all objects from that checkpoint through `sequence` to the `check` method.
    ///
    /// - Parameter sequence: The sequence number of the backup object that the caller wants to check.
    package static func checkpoint(before sequence: Int64) -> Int64 {
        max(0, sequence - 1) / BackupSession.checkpointInterval * BackupSession.checkpointInterval
    }

    /// Skips a backup object whose manifest is unreadable. The check for missing offsets then pauses until it reaches a
    /// checkpoint.
    package mutating func skipObject() { (hasState, hasSkipped) = (false, true) }

    /// Checks that a backup object continues each log without missing offsets. The caller must pass the objects in
    /// order.
    ///
    /// The caller must start with a checkpoint. This method assumes that the backup is complete up to that checkpoint.
    ///
    /// - Parameter manifest: The object's manifest.
    /// - Parameter chunks: Record batches that the caller has read from the object. This method also validates each of
    ///   these batches.
    package mutating func check(_ manifest: ObjectManifest, chunks: [LogChunk]) throws(BackupError)
    {
        for chunk in chunks { try checkBatches(of: chunk, in: manifest.name) }
        guard hasState || manifest.isCheckpoint else {
            if hasSkipped { return }
            throw .corrupt(manifest.name, "it does not hold the whole state")
        }
        defer { hasState = true }
        try state.apply(manifest)
        guard hasState || manifest.name.sequence == 0 else {
            covered = state.progress.mapValues { Offset.zero..<$0.position }
            return
        }
        for chunk in manifest.chunks {
            let earlier = covered[chunk.log] ?? chunk.offsets.lowerBound..<chunk.offsets.lowerBound
            guard earlier.upperBound <= chunk.offsets.lowerBound else {
                throw .corrupt(manifest.name, "it repeats offsets of an earlier object")
            }
            let gap = earlier.upperBound..<chunk.offsets.lowerBound
            if !gap.isEmpty, let log = state.logs[chunk.log] { missed.append((log.partition, gap)) }
            covered[chunk.log] =
                gap.isEmpty ? earlier.lowerBound..<chunk.offsets.upperBound : chunk.offsets
        }
        if manifest.hasPoint { try checkCuts(of: manifest) }
        findOffsetsMissedAfterLastChunks()
    }

    /// Finds records that were deleted before the backup could copy them, and adds their offsets to `missed`.
    ///
    /// After such a deletion, the backup's fetch position jumps to the new log start offset. This method therefore
    /// looks for a gap between each log's last backed-up batch and its fetch position.
    private mutating func findOffsetsMissedAfterLastChunks() {
        let skipping = state.progress.filter { $0.value.position != covered[$0.key]?.upperBound }
        for (id, progress) in skipping.sorted(by: { $0.key < $1.key }) {
            if let end = covered[id]?.upperBound {
                guard end < progress.position, let log = state.logs[id] else { continue }
                missed.append((log.partition, end..<progress.position))
            } else if state.cuts[id] == nil {
                // The log has no chunk and no restore point yet. Its copy begins at the log start offset, so no record
                // was missed.
                continue
            }
            covered[id] = progress.position..<progress.position
        }
    }

    private func checkCuts(of manifest: ObjectManifest) throws(BackupError) {
        let incomplete = state.cuts.filter { id, cut in
            !cut.offsets.isEmpty && covered[id]?.clamped(to: cut.offsets) != cut.offsets
        }
        if let partition = incomplete.keys.compactMap({ state.logs[$0]?.partition }).min() {
            throw .corrupt(manifest.name, "offsets of \(partition) are missing from the chain")
        }
    }

    private mutating func checkBatches(of chunk: LogChunk, in name: ObjectName) throws(BackupError)
    {
        var sequence = RecordBatchSequence(chunk.batches)
        var end = chunk.offsets.lowerBound
        do throws(RecordBatchError) {
            while let batch = try sequence.next(), batch.nextOffset > end {
                try batch.checkCRC()
                end = batch.nextOffset
                batchCount += 1
            }
        } catch {
            throw .corrupt(name, "the batch at offset \(end.rawValue) is invalid (\(error))")
        }
        guard end == chunk.offsets.upperBound else {
            throw .corrupt(name, "a chunk does not have the offsets that the manifest states")
        }
    }
}
