internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import ConnectVerification
internal import Model
private import Synchronization

/// The records with which a repair writes or deletes one row.
struct Correction {
    var records: [ProducerRecord]
    /// For a table without a key, the hash by which the task recognizes streamed changes of the row. The hash is nil if
    /// the table no longer has the row. Deleting a surplus copy is correct whether it happens before or after a
    /// streamed change.
    var rowHash: Int?
}

/// The state that a running capture task shares with the threads that verify and repair its topics
/// (docs/design/capture.md).
///
/// A repair gives its records to the task, which writes them after one of its own batches. The task omits the repair
/// records of a key if the task has written a *live change* of that key since the repair began, because that change is
/// newer. A live change is a change that the task has captured from the database.
final class VerifiedTask: Sendable {
    struct RepairSummary {
        /// The number of written corrections for each topic.
        var counts: [Identifier: Int64] = [:]
        /// True if the task has omitted a correction because of a live change.
        var hasOmissions = false
    }

    private struct Repair {
        let topics: Set<Identifier>
        /// The encoded keys of the live changes since the repair began. For a change without a key, the filter has the
        /// hashes of the old and the new row.
        var changedKeys = KeyFilter()
        /// True if the task has polled a truncate event since the repair began. That event may affect any row.
        var hasSeenTruncateEvent = false
        /// The corrections that the task has not taken yet.
        var queue: [Correction] = []
        var queuedBytes = 0
        /// True if the task has taken records that Kafka has not acknowledged or committed yet.
        var isUnconfirmed = false
        var summary = RepairSummary()
    }

    private struct EncodedKey: Hashable {
        let topic: Identifier
        let bytes: SharedBytes?
    }

    private static let queuedKeysMax = 8_192
    private static let queuedBytesMax = 4 << 20

    let checks: TableChecks
    /// The signal that the task has ended.
    let end = Interruption()
    private let repair = Mutex<Repair?>(nil)

    init(checks: TableChecks) { self.checks = checks }

    // MARK: The repairing thread

    /// Starts to record the keys that the task writes to `topics`. Returns false if another repair is running.
    func beginRepair(of topics: Set<Identifier>) -> Bool {
        repair.withLock { repair in
            guard repair == nil else { return false }
            repair = Repair(topics: topics)
            return true
        }
    }

    /// Queues a correction. Returns false if the queue is full.
    func enqueue(_ correction: Correction) -> Bool {
        let bytes = correction.records.reduce(0) {
            $0 + ($1.key?.count ?? 0) + ($1.value?.count ?? 0)
        }
        return repair.withLock { repair in
            guard let count = repair?.queue.count, count < Self.queuedKeysMax,
                repair?.queuedBytes ?? 0 < Self.queuedBytesMax
            else { return false }
            repair?.queue.append(correction)
            repair?.queuedBytes += bytes
            return true
        }
    }

    /// The summary of the running repair, or nil until Kafka has acknowledged or committed all queued records.
    var repairSummary: RepairSummary? {
        repair.withLock {
            $0.flatMap { $0.queue.isEmpty && !$0.isUnconfirmed ? $0.summary : nil }
        }
    }

    func endRepair() { repair.withLock { $0 = nil } }

    // MARK: The task's thread

    var hasQueuedRecords: Bool { repair.withLock { $0?.queue.isEmpty == false } }
    var hasUnconfirmedRecords: Bool { repair.withLock { $0?.isUnconfirmed == true } }

    /// Records the keys of a batch that the task is about to write, and returns the repair records that follow the
    /// batch.
    ///
    /// - Parameter events: The records of the batch before the transforms and the converters.
    func repairRecords(after batch: [ProducerRecord], events: ArraySlice<SourceRecord>)
        -> [ProducerRecord]
    {
        repair.withLock { stored in
            guard var repair = stored.take() else { return [] }
            defer { stored = repair }
            for record in batch where record.key != nil && repair.topics.contains(record.topic) {
                repair.changedKeys.insert(EncodedKey(topic: record.topic, bytes: record.key))
            }
            for event in events.compactMap(\.record) {
                if ChangeEventContents.isTruncateEvent(event) { repair.hasSeenTruncateEvent = true }
                for hash in ChangeEventContents.keylessRowHashes(of: event) {
                    repair.changedKeys.insert(hash)
                }
            }
            var result: [ProducerRecord] = []
            for correction in exchange(&repair.queue, with: []) {
                let first = correction.records[0]
                let hasChanged =
                    first.key == nil
                    ? correction.rowHash.map { repair.changedKeys.mayContain($0) } ?? false
                    : repair.changedKeys.mayContain(
                        EncodedKey(topic: first.topic, bytes: first.key))
                guard !hasChanged, !repair.hasSeenTruncateEvent else {
                    repair.summary.hasOmissions = true
                    continue
                }
                result += correction.records
                repair.summary.counts[first.topic, default: 0] += 1
                repair.isUnconfirmed = true
            }
            repair.queuedBytes = 0
            return result
        }
    }

    /// Records that Kafka has acknowledged or committed all records that the task has written so far.
    func confirmRecords() { repair.withLock { $0?.isUnconfirmed = false } }
}

/// The running capture tasks of a worker, by connector. A capture connector has one task.
final class VerifiedTasks: Sendable {
    /// A function that starts the thread of a task's background checks.
    typealias Starter = @Sendable (VerifiedTask, ConnectorSetup, Worker) throws -> Void

    private let tasks = Mutex<[String: VerifiedTask]>([:])
    private let startChecks: Starter

    init(startChecks: @escaping Starter) { self.startChecks = startChecks }

    subscript(connector: String) -> VerifiedTask? { tasks.withLock { $0[connector] } }

    func add(_ task: VerifiedTask, _ services: PluginServices) throws(ConnectError) {
        let name = services.connectorName
        tasks.withLock { $0[name] = task }
        do { try startChecks(task, services.setup, services.worker) } catch {
            throw ConnectError(.failed, "The worker could not start a thread: \(error)")
        }
    }

    func remove(_ task: VerifiedTask) {
        task.end.request()
        tasks.withLock { $0 = $0.filter { $0.value !== task } }
    }
}

extension TableChecks {
    /// Records a loss in all tables, because the worker does not know the table of a record that it has skipped.
    func recordSkippedRecord() {
        recordLostEvents(
            in: nil, because: "The task has skipped a record because of errors.tolerance",
            isRecurring: true)
    }
}
