internal import ClientRuntime
internal import Model
internal import Records
internal import StreamsCore

/// The progress of a task in one changelog partition.
final class ChangelogCursor {
    let task: StreamTaskID
    let store: String
    let partition: TopicPartition
    /// True if the changelog is an input topic. In that case, the records from `endOffset` on are unprocessed and must
    /// not be applied.
    let isBounded: Bool
    /// The offset in the local state when the task was opened.
    let startOffset: Int64?
    /// The next offset to apply, or nil if reading starts at the beginning.
    fileprivate(set) var position: Int64?
    /// The offset up to which the task must restore, or nil if it is not known yet.
    var endOffset: Int64?
    fileprivate(set) var restoredRecords = 0
    /// True if the changelog no longer has `position`, so that the local state must be rebuilt.
    fileprivate(set) var isOutOfRange = false
    /// The ID of the topic from which the local state was restored, or zero if it is not known.
    var topicID = TopicID.zero
    /// True if the local state was restored from an earlier topic with the same name.
    fileprivate(set) var isTopicRecreated = false
    fileprivate let apply: ([InputRecord], _ position: Int64) throws -> Void

    init(
        task: StreamTaskID, store: String, partition: TopicPartition, offset: Int64?,
        isBounded: Bool = false,
        apply: @escaping ([InputRecord], _ position: Int64) throws -> Void
    ) {
        self.task = task
        self.store = store
        self.partition = partition
        self.isBounded = isBounded
        self.apply = apply
        startOffset = offset
        position = offset
    }

    /// True if the position has reached the end. The last record can be earlier, because of transaction markers.
    var isCaughtUp: Bool { endOffset.map { (position ?? 0) >= $0 } ?? false }

    /// True if the local state does not match the changelog. Stores commit after the group's offsets, so a store that
    /// is beyond the committed offset of its source topic shows that the offset was reset.
    var isInvalid: Bool {
        isOutOfRange || isTopicRecreated || (startOffset ?? 0) > (endOffset ?? .max)
    }

    /// Invalidates the local state if `id` is the ID of another topic than the topic from which the state was restored.
    func checkTopicID(_ id: TopicID) {
        if id != .zero, topicID != .zero, id != topicID { isTopicRecreated = true }
    }

    /// The warning that explains why the local state is invalid.
    var mismatchDescription: String {
        let topic = "topic \(partition.topic), partition \(partition.partition)"
        let offset = position ?? 0
        let problem =
            if isTopicRecreated {
                "was restored from \(topic), which has been deleted and created again"
            } else if isBounded && !isOutOfRange {
                "is at offset \(offset) of \(topic), beyond the group's committed offset"
            } else { "is at offset \(offset), which \(topic) does not have" }
        return "Store \(store) of task \(task) \(problem). The local state is deleted and restored."
    }

    fileprivate var needsFetching: Bool { !isBounded || (endOffset != nil && !isCaughtUp) }

    var progress: ChangelogProgress {
        ChangelogProgress(
            task: task, store: store, topic: partition.topic.text, partition: partition.partition,
            offset: position, endOffset: endOffset, restoredRecords: restoredRecords)
    }
}

/// The consumer that restores active tasks and updates standby and global tasks (Kafka's `StoreChangelogReader`).
final class ChangelogReader {
    /// The maximum bytes that one call of `poll` applies. The limit leaves time for the loop's other work.
    private static let bytesPerPoll = 1 << 20

    private let consumer: LoopConsumer
    private var cursors: [ChangelogCursor] = []
    private var cursorsByPartition: [TopicPartition: ChangelogCursor] = [:]

    init(
        thread: Int, role: ClientRole = .restoreConsumer, settings: InstanceSettings,
        runtime: ClientRuntime, log: ThrottledLog,
        wake: @escaping () -> Void
    ) {
        consumer = LoopConsumer(
            settings.client(role, thread: thread),
            consumer: settings.consumer(role),
            runtime: runtime
        ) { log.write($0) }
        consumer.onRecords = wake
    }

    /// Replaces the set of changelog partitions that the consumer reads.
    func assign(_ all: [ChangelogCursor]) {
        let new = all.filter(\.needsFetching)
        guard !new.elementsEqual(cursors, by: ===) else { return }
        consumer.assign(
            new.map { cursor in
                if cursorsByPartition[cursor.partition] === cursor {
                    return (cursor.partition, .current)
                }
                return (
                    cursor.partition,
                    cursor.position.map { .offset(Offset($0)) } ?? .reset(.earliest)
                )
            })
        cursors = new
        cursorsByPartition = Dictionary(new.map { ($0.partition, $0) }) { first, _ in first }
    }

    /// Applies some of the fetched records, and returns the cursors that have advanced.
    func poll() throws -> [ChangelogCursor] {
        guard !cursors.isEmpty else { return [] }
        let chunks: [FetchedChunk]
        do {
            chunks = try consumer.take(atMost: Self.bytesPerPoll)
        } catch .offsetOutOfRange(let partition, _) {
            cursorsByPartition[partition]?.isOutOfRange = true
            return []
        } catch .topicRecreated(let partition) {
            cursorsByPartition[partition]?.isTopicRecreated = true
            return []
        } catch {
            throw error.threadError(failingTo: "read a changelog")
        }
        var advanced: [ChangelogCursor] = []
        for chunk in chunks {
            guard let cursor = cursorsByPartition[chunk.partition] else { continue }
            cursor.checkTopicID(chunk.topicID)
            guard !cursor.isTopicRecreated else { continue }
            try restoreChunk(chunk, to: cursor)
            advanced.append(cursor)
        }
        for cursor in cursors where cursor.position == nil && !cursor.isTopicRecreated {
            // Retention may have deleted every record, in which case no chunk ever arrives.
            guard let start = consumer.position(of: cursor.partition) else { continue }
            try advanceCursor(cursor, by: [], to: start.rawValue)
        }
        return advanced
    }

    private func restoreChunk(_ chunk: FetchedChunk, to cursor: ChangelogCursor) throws {
        for batch in chunk.batches where cursor.needsFetching {
            var records: [InputRecord] = []
            _ = try chunk.decode(batch, into: &records)
            try advanceCursor(cursor, by: records, to: batch.nextOffset.rawValue)
        }
        try advanceCursor(cursor, by: [], to: chunk.nextOffset.rawValue)
        // The consumer may have passed the cursor's end offset. Unassign the partition so that it seeks back later.
        if !cursor.needsFetching { assign(cursors) }
    }

    private func advanceCursor(
        _ cursor: ChangelogCursor, by records: [InputRecord], to offset: Int64
    )
        throws
    {
        let position = cursor.isBounded ? min(offset, cursor.endOffset ?? 0) : offset
        let applied = position < offset ? records.filter { $0.offset < position } : records
        try cursor.apply(applied, position)
        cursor.position = position
        cursor.restoredRecords += applied.count
    }

    /// Returns the end of the readable records according to the last fetch response.
    func fetchedEndOffset(of cursor: ChangelogCursor) -> Int64? {
        consumer.endOffset(of: cursor.partition)?.rawValue
    }

    func close() { consumer.close() }
}
