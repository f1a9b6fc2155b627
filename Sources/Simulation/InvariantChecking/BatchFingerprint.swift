internal import Bytes
internal import Model
internal import Records

/// A fingerprint that identifies one record batch of a log.
struct BatchFingerprint: Hashable {
    let baseOffset: Offset
    let nextOffset: Offset
    let leaderEpoch: LeaderEpoch
    let size: Int
    /// The batch's CRC. For a valid batch, this is the CRC from its header. For a corrupt batch, it is computed over
    /// all the batch's bytes.
    let checksum: UInt32

    init(_ batch: RecordBatchView) {
        baseOffset = batch.baseOffset
        leaderEpoch = batch.partitionLeaderEpoch
        size = batch.sizeInBytes
        if batch.isCRCValid() {
            nextOffset = batch.nextOffset
            checksum = batch.crc
        } else {
            // The last offset of a corrupt batch cannot be trusted.
            nextOffset = batch.baseOffset.next
            checksum = batch.bytes.crc32c(0..<batch.sizeInBytes)
        }
    }

    var description: String {
        "[\(baseOffset.rawValue), \(nextOffset.rawValue)) epoch \(leaderEpoch.rawValue) "
            + String(checksum, radix: 16)
    }
}
