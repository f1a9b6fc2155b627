internal import Bytes
internal import ConnectAPI

/// The recent batches of one Kafka partition, stored as a small object with one line per batch.
///
/// The journal only determines where a repeated batch ends. It never causes a record to be skipped.
struct RotationJournal {
    struct Entry: Equatable {
        let firstOffset: Int64
        /// The timestamp of the first record. It distinguishes a recreated topic.
        let firstTimestamp: Int64
        let lastOffset: Int64
        /// The time that selected the batch's directory.
        let time: Int64
    }

    /// The number of batches that can be repeated exactly. The task requests a commit after each one.
    private static let entriesMax = 500

    private let key: String
    private let client: SinkBucket
    private var entries: [Entry] = []

    /// Reads the journal, which need not exist.
    init(key: String, client: SinkBucket) throws(ConnectError) {
        self.key = key
        self.client = client
        for line in try client.object(key)?.array.split(separator: UInt8(ascii: "\n")).suffix(
            Self.entriesMax) ?? []
        {
            let numbers = String(decoding: line, as: UTF8.self).split(separator: " ").compactMap {
                Int64($0)
            }
            guard numbers.count == 4 else {
                throw ConnectError(
                    .fatal, "The S3 object \(key) is corrupt.",
                    remedy: "Delete it and restart the task.")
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

    /// Stores a batch, unless it is already stored. It replaces the entries that overlap or follow it.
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
