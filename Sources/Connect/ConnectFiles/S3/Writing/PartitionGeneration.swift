internal import Bytes
internal import ConnectAPI
internal import ObjectStore

/// The state that keeps the sink from overwriting S3 objects when a partition reuses its offsets, for example after the
/// topic was recreated (design decision 0376).
///
/// A small S3 object identifies the latest record that the sink may have written to the bucket. If the Kafka partition
/// still has that record, the records up to its offset are redeliveries, and the sink may overwrite their objects.
/// Otherwise the offsets have been reused. The sink then increments the *generation* number, which is part of the keys
/// of new objects.
struct PartitionGeneration {
    /// A counter that the sink includes in the keys of new S3 objects, so that they do not overwrite older objects with
    /// the same offsets. The counter starts at 1. It increases whenever the Kafka partition reuses offsets for
    /// different records, for example after the topic was recreated.
    private(set) var number = 1

    private let key: String
    private let client: SinkBucket
    private var latest: (offset: Int64, fingerprint: UInt64)?

    /// Reads the sink's state for one partition from the S3 object `key`. The state has two parts:
    ///
    /// - The counter `number`, which increases whenever the partition reuses offsets for different records.
    /// - The offset and the fingerprint of the latest record that the sink has stored.
    ///
    /// If the object does not exist, the sink has not stored any record of the partition yet.
    init(key: String, client: SinkBucket) throws(ConnectError) {
        (self.key, self.client) = (key, client)
        guard let object = try client.perform({ s3 throws(ObjectStoreError) in try s3.object(key) })
        else { return }
        let words = String(decoding: object.array, as: UTF8.self).split(
            whereSeparator: \.isWhitespace)
        guard words.count == 3, let stored = Int32(words[0]), stored >= 1,
            let offset = Int64(words[1]), (0..<Int64.max).contains(offset),
            let fingerprint = UInt64(words[2])
        else {
            throw ConnectError(
                .fatal,
                "The S3 object \(key), which identifies the latest stored record, is corrupt.",
                remedy:
                    "Delete the object and restart the task. If the topic has ever been recreated or restored, "
                    + "also change topics.dir, so that the task overwrites no object.")
        }
        (number, latest) = (Int(stored), (offset, fingerprint))
    }

    /// Checks whether the Kafka partition has reused offsets for new records, for example because the topic was
    /// recreated. If so, this method increments the generation `number` and returns true. The number is part of the S3
    /// keys, so the new objects do not overwrite the existing objects.
    ///
    /// Call this method with the first record that the task receives after it has started or has rewound to an earlier
    /// offset.
    mutating func resume(at record: SinkRecord, _ context: any SinkTaskContext) throws(ConnectError)
        -> Bool
    {
        guard let (offset, fingerprint) = latest, record.offset <= offset else { return false }
        guard let lookup = context as? any OffsetStoringSinkTaskContext else {
            throw ConnectError(.config, "The S3 sink can run only in a Connect worker.")
        }
        let identity = RecordIdentity(offset: offset, fingerprint: fingerprint)
        if try lookup.lookUpRecords([record.origin: identity])[record.origin] == .same {
            return false
        }
        (number, latest) = (number + 1, nil)
        return true
    }

    /// Stores in S3 the offset and the fingerprint (a hash) of the last record that the sink is about to write. Call
    /// this method before the S3 objects with the new records become visible.
    ///
    /// After a restart, `resume` checks whether the Kafka partition still has the same record at that offset. If the
    /// record is gone or different, for example because the topic was recreated, the sink must not overwrite its
    /// existing S3 objects.
    mutating func store(offset: Int64, fingerprint: UInt64) throws(ConnectError) {
        guard offset > latest?.offset ?? -1 else { return }
        try client.putObject(key, SharedBytes(utf8: "\(number) \(offset) \(fingerprint)\n"))
        latest = (offset, fingerprint)
    }
}
