internal import Bytes
internal import ConnectAPI
internal import ObjectStore

/// The boundaries of a Kafka partition's recent batches, stored as a small S3 object with one line per batch.
///
/// The journal only determines where a repeated batch ends. It never causes a record to be skipped.
struct RotationJournal {
    struct Entry: Equatable {
        let firstOffset: Int64
        /// The timestamp of the batch's first record. If the topic was recreated, the timestamp no longer matches.
        let firstTimestamp: Int64
        let lastOffset: Int64
        /// The time from which the partitioner derived the batch's directory.
        let time: Int64
    }

    /// The maximum number of batches in the journal. Only uncommitted batches can be replayed, and the task requests a
    /// commit after each batch.
    private static let entriesMax = 500

    private static let remedy =
        "Delete the object and restart the task. Records that the task consumes again may then be stored twice."

    private let key: String
    private let client: SinkBucket
    private var entries: [Entry]
    /// The end offset of the partition when it was last read.
    private var knownEndOffset: Int64 = 0

    /// Reads the journal from S3. A missing object counts as an empty journal.
    init(key: String, client: SinkBucket) throws(ConnectError) {
        (self.key, self.client) = (key, client)
        let object = try client.perform { s3 throws(ObjectStoreError) in try s3.object(key) }
        guard let entries = Self.entries(in: object?.array ?? []) else {
            throw ConnectError(
                .fatal, "The rotation journal in the S3 object \(key) is corrupt.",
                remedy: Self.remedy)
        }
        self.entries = entries
    }

    /// Parses a journal. Returns nil if a line is malformed, or if the batches overlap or are out of order.
    static func entries(in bytes: [UInt8]) -> [Entry]? {
        var entries: [Entry] = []
        for line in bytes.split(separator: UInt8(ascii: "\n")).suffix(entriesMax) {
            let words = String(decoding: line, as: UTF8.self).split(separator: " ")
            let numbers = words.compactMap { Int64($0) }
            guard words.count == 4, numbers.count == 4, numbers[0] > entries.last?.lastOffset ?? -1,
                numbers[0] <= numbers[2]
            else { return nil }
            entries.append(
                Entry(
                    firstOffset: numbers[0], firstTimestamp: numbers[1], lastOffset: numbers[2],
                    time: numbers[3]))
        }
        return entries
    }

    /// Returns the journal's entry for the batch that starts with this record, if any. Throws if the entry's last
    /// offset is beyond the end of the partition, because the task would wait for that offset and upload nothing.
    mutating func entry(startingWith first: SinkRecord, _ context: any SinkTaskContext)
        throws(ConnectError) -> Entry?
    {
        let found = entries.last {
            $0.firstOffset == first.offset && $0.firstTimestamp == first.record.timestamp ?? -1
        }
        guard let found else { return nil }
        if found.lastOffset >= knownEndOffset {
            knownEndOffset = try context.endOffset(of: first.origin)
        }
        guard found.lastOffset >= knownEndOffset else { return found }
        throw ConnectError(
            .fatal,
            "The S3 object \(key) lists a batch that ends at offset \(found.lastOffset), but \(first.origin) ends "
                + "before offset \(knownEndOffset). The object is corrupt, or the partition has lost records.",
            remedy: Self.remedy)
    }

    /// Forgets the offset ranges of the partition's recent uploads. The next call of `store` removes these ranges from
    /// the journal object in S3 too.
    ///
    /// The sink calls this method when the Kafka partition reuses offsets for new records, for example because the
    /// topic was recreated.
    mutating func removeAll() { (entries, knownEndOffset) = ([], 0) }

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
