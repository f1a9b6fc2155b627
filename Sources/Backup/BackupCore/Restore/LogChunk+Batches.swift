package import Bytes
package import Model
package import Records

extension LogChunk {
    /// Returns the batches that have an offset in `range`.
    package func batches(in range: Range<Offset>) throws(RecordBatchError) -> SharedBytes {
        if range.lowerBound <= offsets.lowerBound, offsets.upperBound <= range.upperBound {
            return batches
        }
        var sequence = RecordBatchSequence(batches)
        var (start, end) = (0, 0)
        while let batch = try sequence.next(), batch.baseOffset < range.upperBound {
            end += batch.sizeInBytes
            if batch.nextOffset <= range.lowerBound { start = end }
        }
        return batches[start..<end]
    }
}
