internal import Bytes
internal import Model
internal import Records

/// The message formats v0 and v1 from before Kafka 0.11. An Apache Kafka broker still serves such messages, but a
/// backup cannot store them, and Martlet could not serve them after a restore.
enum OldMessageFormat {
    /// Returns the magic byte if `records` starts with a complete message of an old format.
    ///
    /// No checksum covers the magic byte of a record batch, so corruption can set that byte to 0 or 1. This method
    /// therefore also requires that the lengths of the key and the value add up to the size of the message.
    static func magic(atStartOf records: SharedBytes) -> Int8? {
        guard records.count >= RecordBatchHeader.probeSize else { return nil }
        let magic: Int8 = records.integer(at: RecordBatchHeader.FieldOffset.magic)
        guard magic == 0 || magic == 1 else { return nil }
        // The attributes follow the magic byte, and format v1 adds a timestamp.
        var position = RecordBatchHeader.probeSize + 1 + (magic == 1 ? 8 : 0)
        for _ in ["key", "value"] {
            guard position + 4 <= records.count else { return nil }
            let length: Int32 = records.integer(at: position)
            guard length >= -1 else { return nil }
            position += 4 + Int(max(length, 0))
        }
        let size: Int32 = records.integer(at: RecordBatchHeader.FieldOffset.batchLength)
        return position == RecordBatchHeader.lengthPrefix + Int(size) ? magic : nil
    }

    /// Returns the error for a log that has a message with this magic byte at `offset`.
    static func error(magic: Int8, in partition: TopicPartition, at offset: Offset) -> BackupError {
        let remedy =
            partition.topic == TopicSelection.offsetsTopic
            ? "Deny the backup's user Read on this topic. The backup then requests the group offsets instead."
            : "Copy the records to a new topic with a consumer and a producer, and omit this topic with "
                + "--exclude. If the old records are no longer needed, remove them with kafka-delete-records.sh."
        return BackupError(
            "\(partition) has records in message format v\(magic) at offset \(offset.rawValue). The backup cannot "
                + "copy the formats from before Kafka 0.11. \(remedy)")
    }
}
