public import Bytes
public import Records

extension RecordBatchHeader {
    /// Returns the header of a batch that has a producer ID and sequence numbers, or nil for any other bytes.
    public static func idempotentHeader(_ bytes: SharedBytes) -> RecordBatchHeader? {
        do throws(RecordBatchError) {
            let header = try RecordBatchHeader(bytes)
            return header.hasProducerID ? header : nil
        } catch {
            // Batch validation reports the error later.
            return nil
        }
    }
}
