public import Bytes

/// An iterator over the record batches in a buffer.
///
/// A fetch response may end with a partial batch. That ends the iteration without an error and is reported in
/// `partialTailBytes`. Any other invalid data is an error.
@frozen
public struct RecordBatchSequence: Sendable {
    @usableFromInline let bytes: SharedBytes

    /// The byte position of the next batch.
    public private(set) var position: Int {
        @inlinable get { cursor }
        set { cursor = newValue }
    }
    @usableFromInline var cursor = 0

    /// The size in bytes of the partial batch at the end, or 0. Valid once `next` has returned nil.
    public private(set) var partialTailBytes: Int {
        @inlinable get { tail }
        set { tail = newValue }
    }
    @usableFromInline var tail = 0

    @inlinable public init(_ bytes: SharedBytes) { self.bytes = bytes }

    /// Returns the next complete batch, or nil at the end. Check `partialTailBytes` for a trailing partial batch.
    @inlinable
    public mutating func next() throws(RecordBatchError) -> RecordBatchView? {
        guard cursor < bytes.count else { return nil }
        do {
            let batch = try RecordBatchView(bytes, at: cursor)
            cursor += batch.sizeInBytes
            return batch
        } catch .truncated {
            tail = bytes.count - cursor
            return nil
        } catch {
            throw error
        }
    }
}
