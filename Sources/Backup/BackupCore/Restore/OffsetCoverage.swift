internal import Bytes
package import Model
internal import Records

/// A check that a chain's chunks contain only valid batches, and that they cover all offsets of every restore point.
package struct OffsetCoverage {
    /// The offsets that retention removed from the source cluster before they were copied.
    package private(set) var missed: [(partition: TopicPartition, offsets: Range<Offset>)] = []
    package private(set) var batchCount: Int64 = 0
    private var state = BackupState()
    /// For each log, the range of offsets without gaps that ends with the log's newest chunk.
    private var covered: [LogID: Range<Offset>] = [:]

    package init() {}

    /// Checks the chain's next object.
    package mutating func check(_ manifest: ObjectManifest, chunks: [LogChunk]) throws(BackupError)
    {
        try state.apply(manifest)
        for chunk in chunks {
            try checkBatches(of: chunk, in: manifest.name)
            let earlier = covered[chunk.log] ?? chunk.offsets.lowerBound..<chunk.offsets.lowerBound
            guard earlier.upperBound <= chunk.offsets.lowerBound else {
                throw .corrupt(manifest.name, "it repeats offsets of an earlier object")
            }
            let gap = earlier.upperBound..<chunk.offsets.lowerBound
            if !gap.isEmpty, let log = state.logs[chunk.log] { missed.append((log.partition, gap)) }
            covered[chunk.log] =
                gap.isEmpty ? earlier.lowerBound..<chunk.offsets.upperBound : chunk.offsets
        }
        guard manifest.hasPoint else { return }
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
