internal import Bytes
internal import ConnectAPI
internal import ObjectStore

/// The boundaries of a Kafka partition's recent batches, stored as a small S3 object with one line per batch.
///
/// The journal only determines where a repeated batch ends. It never causes a record to be skipped.
struct RotationJournal {
    struct Entry: Equatable {
        let firstOffset: Int64
        /// The first record's timestamp, which detects that a recreated topic has another record at the same offset.
        let firstTimestamp: Int64
        let lastOffset: Int64
        /// The time from which the partitioner derived the batch's directory.
        let time: Int64
    }

    /// The maximum number of batches in the journal. This number suffices because the task requests a commit after each
    /// batch.
    private static let entriesMax = 500

    private let key: String
    private let client: SinkBucket
    private var entries: [Entry] = []

    /// Reads the journal from S3. A missing object counts as an empty journal.
    init(key: String, client: SinkBucket) throws(ConnectError) {
        self.key = key
        self.client = client
        let object = try client.perform { s3 throws(ObjectStoreError) in try s3.object(key) }
        for line in (object?.array ?? []).split(separator: UInt8(ascii: "\n")).suffix(
            Self.entriesMax)
        {
            let numbers = String(decoding: line, as: UTF8.self).split(separator: " ").compactMap {
                Int64($0)
            }
            guard numbers.count == 4 else {
                throw ConnectError(
                    .fatal, "The rotation journal in the S3 object \(key) is corrupt.",
                    remedy: "Delete that S3 object and restart the task.")
            }
            entries.append(
                Entry(
                    firstOffset: numbers[0], firstTimestamp: numbers[1], lastOffset: numbers[2],
                    time: numbers[3]))
        }
    }

    /// Returns the stored batch that starts with this record, if any.
    func entry(startingWith first: SinkRecord) -> Entry? {
        entries.last {
            $0.firstOffset == first.offset && $0.firstTimestamp == first.record.timestamp ?? -1
        }
    }

    /// Writes a batch to the journal unless it is already there, and removes the entries that overlap or follow it.
    mutating func store(_ entry: Entry) throws(ConnectError) {
        guard !entries.contains(entry) else { return }
        let updated =
            Array(entries.filter { $0.lastOffset < entry.firstOffset }.suffix(Self.entriesMax - 1))
            + [entry]
        let lines = updated.map {
            "\($0.firstOffset) \($0.firstTimestamp) \($0.lastOffset) \($0.time)\n"
        }
        try client.putObject(key, SharedBytes(utf8: lines.joined()))
        entries = updated
    }
}
