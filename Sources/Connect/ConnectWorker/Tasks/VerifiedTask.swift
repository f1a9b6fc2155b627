internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import ConnectVerification
internal import Model
private import Synchronization

/// The state that a running capture task shares with the threads that verify and repair its topics (decision 0375).
///
/// A repair gives its records to the task, which writes them after one of its own batches. The task omits the records
/// of each key for which the task has written a live change since the repair began, because that change is newer.
final class VerifiedTask: Sendable {
    private struct Repair {
        let topics: Set<Identifier>
        var changedKeys = KeyFilter()
        /// The topics that have received a record without a key, such as a truncate event, which affects all keys.
        var truncatedTopics: Set<Identifier> = []
        /// The records that the task has not taken yet. Each element has the records of one key.
        var queue: [[ProducerRecord]] = []
        var queuedBytes = 0
        /// True if the task has taken records that Kafka has not acknowledged or committed yet.
        var isUnconfirmed = false
        var writtenKeys: [Identifier: Int64] = [:]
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

    /// Queues the records that correct one key. Returns false if the queue is full.
    func enqueue(_ records: [ProducerRecord]) -> Bool {
        let bytes = records.reduce(0) { $0 + ($1.key?.count ?? 0) + ($1.value?.count ?? 0) }
        return repair.withLock { repair in
            guard let count = repair?.queue.count, count < Self.queuedKeysMax,
                repair?.queuedBytes ?? 0 < Self.queuedBytesMax
            else { return false }
            repair?.queue.append(records)
            repair?.queuedBytes += bytes
            return true
        }
    }

    /// The number of corrected keys in each topic, or nil while Kafka does not have all queued records.
    var repairedKeyCounts: [Identifier: Int64]? {
        repair.withLock {
            $0.flatMap { $0.queue.isEmpty && !$0.isUnconfirmed ? $0.writtenKeys : nil }
        }
    }

    func endRepair() { repair.withLock { $0 = nil } }

    // MARK: The task's thread

    var hasQueuedRecords: Bool { repair.withLock { $0?.queue.isEmpty == false } }
    var hasUnconfirmedRecords: Bool { repair.withLock { $0?.isUnconfirmed == true } }

    /// Records the keys of a batch that the task is about to write, and returns the repair records that follow the
    /// batch.
    func repairRecords(after batch: [ProducerRecord]) -> [ProducerRecord] {
        repair.withLock { stored in
            guard var repair = stored.take() else { return [] }
            defer { stored = repair }
            for record in batch where repair.topics.contains(record.topic) {
                if record.key == nil { repair.truncatedTopics.insert(record.topic) }
                repair.changedKeys.insert(EncodedKey(topic: record.topic, bytes: record.key))
            }
            var result: [ProducerRecord] = []
            for records in exchange(&repair.queue, with: []) {
                guard let first = records.first, !repair.truncatedTopics.contains(first.topic),
                    !repair.changedKeys.mayContain(EncodedKey(topic: first.topic, bytes: first.key))
                else { continue }
                result += records
                repair.writtenKeys[first.topic, default: 0] += 1
                repair.isUnconfirmed = true
            }
            repair.queuedBytes = 0
            return result
        }
    }

    /// Records that Kafka has all records that the task has written so far.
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
        guard task.checks.settings.mode != .off else { return }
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
    /// Requests a check of all tables, because the worker does not know the table of a record that it has skipped.
    func requestAfterSkippedRecord() {
        withState {
            $0.ledger.requestChecksOfAllTables(
                because: "The task has skipped a record because of errors.tolerance",
                isRecurring: true)
        }
    }
}
