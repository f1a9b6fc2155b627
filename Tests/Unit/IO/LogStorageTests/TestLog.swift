import Bytes
import LogDirectories
import LogStorage
import Model
import Ports
import ProducerState
import Records
import TestSupport

/// A batch of `values.count` records, as a producer or a leader would send it.
func makeBatch(
    _ values: [Int], size: Int = 10, at base: Offset = .zero, epoch: LeaderEpoch = .none,
    time: Int64 = 1000, transactional: Bool = false, producer: ProducerID = .none,
    producerEpoch: Int16 = -1, sequence: Int32 = -1
) -> RecordBatchView {
    var options = RecordBatchBuilder.Options()
    options.baseOffset = base
    options.partitionLeaderEpoch = epoch
    options.isTransactional = transactional
    options.producerID = producer
    options.producerEpoch = producerEpoch
    options.baseSequence = sequence
    var builder = RecordBatchBuilder(options)
    for (index, value) in values.enumerated() {
        let bytes = [UInt8](repeating: UInt8(truncatingIfNeeded: value), count: size)
        builder.append(
            timestamp: Timestamp(time + Int64(index)), key: nil, value: SharedBytes(bytes))
    }
    return try! RecordBatchView(try! builder.finish())
}

/// A log on an in-memory file system, with the checkpoint values that its owner would store.
struct TestLog {
    static let directory = "/data/orders-0"
    static let manifestPath = "\(directory)/\(PartitionLog.manifestName)"
    static let partition = TopicPartition("orders", 0)
    static let topicID = TopicID(UUID(high: 7, low: 9))

    let system: MemoryFileSystem
    var log: PartitionLog
    var configuration: LogConfiguration
    /// The simulated contents of the checkpoint files.
    var saved = LogCheckpointState()

    init(seed: UInt64 = 1, _ configuration: LogConfiguration = LogConfiguration()) throws {
        system = MemoryFileSystem(seed: seed)
        try system.createDirectory("/data", withParents: true)
        try system.syncDirectory("/")
        self.configuration = configuration
        log = try Self.open(system, configuration, LogCheckpointState())
    }

    static func open(
        _ system: MemoryFileSystem, _ configuration: LogConfiguration, _ history: LogCheckpointState
    ) throws -> PartitionLog {
        try PartitionLog.open(
            partition, topicID: topicID, in: directory, configuration: configuration,
            history: history, on: system, now: Timestamp(1000))
    }

    @discardableResult
    mutating func append(
        _ values: [Int], size: Int = 10, epoch: LeaderEpoch = .zero, time: Int64 = 1000
    ) throws -> AppendResult {
        var batch = makeBatch(values, size: size, time: time)
        return try log.appendNew(&batch, epoch: epoch, now: Timestamp(time))
    }

    /// Appends one transactional record.
    func send(_ producer: ProducerID, _ sequence: Int32) throws {
        var batch = makeBatch(
            [1], transactional: true, producer: producer, producerEpoch: 0, sequence: sequence)
        _ = try log.appendNew(&batch, epoch: 0, now: 0)
    }

    /// Appends a commit or abort marker.
    func endTransaction(_ producer: ProducerID, commit: Bool) throws {
        let marker = EndTransactionMarker(isCommit: commit, coordinatorEpoch: 1)
        var batch = try RecordBatchView(
            RecordBatchBuilder.endTransaction(
                marker, producerID: producer, producerEpoch: 0, timestamp: 1000))
        _ = try log.append(&batch, epoch: 0, origin: .coordinator, now: 0)
    }

    /// Takes a checkpoint, as a broker does once a minute.
    mutating func checkpoint() throws {
        if let ticket = try log.prepareCheckpoint() {
            try ticket.sync(on: system)
            log.flushCompleted(ticket)
        }
        save()
    }

    mutating func save() {
        saved.recoveryPoint = log.recoveryPoint
        saved.logStartOffset = log.earliestOffset
    }

    mutating func stopAndStart() throws {
        try log.close()
        save()
        var history = saved
        history.wasCleanShutdown = true
        log = try Self.open(system, configuration, history)
    }

    /// Simulates a power failure, or with `keepEverything` a process crash, and reopens the log.
    mutating func crashAndStart(keepEverything: Bool = false) throws {
        system.crash(keepEverything: keepEverything)
        log = try Self.open(system, configuration, saved)
    }

    /// Reopens the log as `martlet storage accept-loss` does, and returns the offsets of the lost records.
    @discardableResult
    mutating func acceptLoss(_ history: LogCheckpointState) throws -> [Range<Offset>] {
        let policy = SalvagePolicy(
            store: SetAsideStore(in: "/data", on: system), keepsCorruptRanges: true)
        let result = try LogSalvage.run(policy, now: 1000) { policy throws(LogError) in
            try PartitionLog.open(
                Self.partition, topicID: Self.topicID, in: Self.directory,
                configuration: configuration, history: history, salvage: policy, on: system,
                now: 1000)
        }
        log = result.log
        return result.lost
    }

    /// Removes the manifest, as Apache Kafka does when it loads the log.
    func removeManifest() throws {
        try system.remove(Self.manifestPath)
        try system.syncDirectory(Self.directory)
    }

    /// The names of the segment files that wait for their removal.
    var deletedFiles: [String] {
        system.names(Self.directory).filter {
            $0.hasSuffix(".deleted") && $0 != PartitionLog.manifestName
        }
    }

    /// Reads all batch headers from the start of the log, in small fetches.
    func readAll(from start: Offset? = nil, maxBytes: Int = 300) throws -> [RecordBatchHeader] {
        var offset = start ?? log.logStartOffset
        var found: [RecordBatchHeader] = []
        while offset < log.logEndOffset {
            let slice = try log.read(
                from: offset, upTo: log.logEndOffset, maxBytes: maxBytes, minOneBatch: true)
            if slice.isEmpty { break }
            let before = offset
            var batches = RecordBatchSequence(try slice.load())
            while let batch = try batches.next() {
                try batch.checkCRC()
                found.append(batch.header)
                offset = batch.nextOffset
            }
            // A read makes no progress only if the file is corrupt.
            if offset <= before { throw LogError.closed }
        }
        return found
    }
}

extension PartitionLog {
    /// Appends a batch that cannot be a duplicate.
    func appendNew(
        _ batch: inout RecordBatchView, epoch: LeaderEpoch, now: Timestamp
    ) throws -> AppendResult {
        guard case .appended(let result) = try append(&batch, epoch: epoch, now: now) else {
            throw LogError.closed
        }
        return result
    }
}
