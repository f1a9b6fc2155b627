internal import BackupCore
internal import BackupRuntime
internal import Bytes
internal import ClientRuntime
internal import Compression
internal import InternalRecords
internal import Model
internal import Records
internal import Synchronization
internal import TextFormats
internal import ToolKit

/// The restore of one topic into a running cluster. An ordinary producer writes the committed records with their
/// partitions, keys, headers and timestamps. The records get new offsets, because only a broker assigns offsets.
struct TopicRestore {
    static let flags = [
        Flag("as", .value("name"), "The name of the new topic."), Flag.bootstrapServer,
        Flag.commandConfig,
        Flag(
            "resume",
            "Continue an interrupted restore with the same --time. Nothing else may have written to the topic."
        ),
    ]

    /// The first error with which a record has failed. The producer's event loop sets it.
    private final class FirstFailure: Sendable {
        let error = Mutex<ClientError?>(nil)
    }

    /// The size limit of the producer's requests and buffer, which must hold the topic's largest record.
    private static let recordBytesMax = 64 << 20
    private static let sizeLimitKey = "max.message.bytes"

    private let backup: BackupAccess
    private let source: LocatedPoint
    private let partitions: [LogID: RestorePoint.Partition]
    private let topic: Identifier
    private let target: Identifier
    private let arguments: Arguments
    private let host: ToolContext

    init(url: String, _ arguments: Arguments, on host: ToolContext) async throws(ToolFailure) {
        (self.arguments, self.host) = (arguments, host)
        let topic = try arguments.requiredIdentifier("topic")
        self.topic = topic
        target = try arguments.requiredIdentifier("as")
        guard arguments.has("time") || !arguments.has("resume") else {
            throw .usage("--resume needs the --time that the interrupted restore has printed.")
        }
        backup = try BackupAccess(url: url, arguments, on: host)
        source = try await backup.findPoint(arguments)
        let found = source.point.partitions.filter { $0.log.partition.topic == topic }
        guard !found.isEmpty else {
            let names = Set(source.point.partitions.map(\.log.partition.topic.text)).sorted()
            throw .failed(
                "The restore point \(source.point.time.iso8601) has no topic \(topic). If the topic was "
                    + "deleted, pass an earlier --time."
                    + SpellingSuggestion.line(for: topic.text, among: names))
        }
        partitions = Dictionary(uniqueKeysWithValues: found.map { ($0.id, $0) })
    }

    func run(replicationFactor: Int?) async throws(ToolFailure) {
        try RestoreVerdict(source.point, topic: topic)
            .printAndRequireAcceptance(arguments, host.output)
        host.output.line(
            "Restoring \(partitions.count) partitions of \(topic) as \(target) "
                + "with --time \(source.point.time.iso8601)."
        )
        host.output.flush()
        var filters = partitions.mapValues { CommittedRecordFilter($0.cut) }
        var size: Int64 = 0
        try await forEachChunk("finding transactions") { chunk in
            try filters[chunk.log]?.findTransactions(in: chunk)
            size += Int64(chunk.batches.count)
        }
        guard !arguments.has("dry-run") else {
            return host.output.line(
                "Each replica of the topic needs about \(TextFormatting.size(size)) in total. This was a "
                    + "dry run. Nothing was changed.")
        }
        let admin = try await host.admin(arguments)
        if !arguments.has("resume") { try await createTarget(admin, replicationFactor) }
        let written = arguments.has("resume") ? try await lastWrittenRecords(admin) : [:]
        let count = try await produce(filters, after: written)
        try await applyConfigs(admin)
        host.output.line(
            "Restored \(count) records to \(target). The topic has unlimited retention, so that the old records stay."
        )
    }

    private func forEachChunk(_ activity: String, _ body: (LogChunk) async throws -> Void)
        async throws(ToolFailure)
    {
        var progress = ProgressIndicator(
            ofBytes: source.size(of: source.sequences), on: host.output)
        defer { progress.clear() }
        var bytes: Int64 = 0
        try await backup.forEachObject(
            source.sequences, of: source.chain,
            chunks: { [partitions] in partitions[$0.log]?.needs($0) ?? false }
        ) { object throws(ToolFailure) in
            do {
                for chunk in object.chunks { try await body(chunk) }
            } catch let failure as ToolFailure {
                throw failure
            } catch {
                throw .failed(
                    "The restore has stopped: \(error) Continue it with --resume and the same --time."
                )
            }
            bytes += source.chain.sizes[Int(object.manifest.name.sequence)]
            progress.report(bytes: bytes, activity)
        }
    }

    /// The configs of the new topic while it is being filled. With these configs, the topic accepts and keeps every
    /// record.
    ///
    /// The exact value of `max.message.bytes` identifies this restore, so that `--resume` never writes to another
    /// topic.
    private var temporaryConfigs: KeyValuePairs<String, String> {
        [
            Self.sizeLimitKey: sizeLimit, "cleanup.policy": "delete", "retention.ms": "-1",
            "retention.bytes": "-1", "message.timestamp.type": "CreateTime",
        ]
    }

    private var sizeLimit: String {
        let identity = source.point.time.rawValue + (partitions.keys.min()?.rawValue ?? 0)
        return String(Int64(Self.recordBytesMax) + identity % 1_000_000)
    }

    private func createTarget(_ admin: Admin, _ replicationFactor: Int?) async throws(ToolFailure) {
        let brokerCount = try await requireSuccess(await admin.describeCluster()).nodes.count
        let factor =
            replicationFactor
            ?? min(partitions.values.map(\.log.replicationFactor).max() ?? 1, brokerCount)
        let new = NewTopic(
            name: target, partitionCount: Int32(partitions.count),
            replicationFactor: Int16(clamping: factor),
            configs: temporaryConfigs.map { ConfigSetting($0.key, $0.value) })
        do { try await admin.createTopics([new]) } catch {
            guard case .rejected(.topicAlreadyExists, _) = error else { throw ToolFailure(error) }
            throw .failed(
                "\(target) already exists. Choose another name, or delete that topic. If an "
                    + "interrupted restore has created it, pass --resume.")
        }
    }

    /// Returns the last record that the interrupted restore has written to each partition.
    private func lastWrittenRecords(_ admin: Admin) async throws(ToolFailure) -> [Int32:
        ConsumerRecord]
    {
        let existing = try await admin.requireTopic(target)
        let limits = try await requireSuccess(
            await admin.topicConfig(Self.sizeLimitKey, of: [target]))
        guard limits[target] == sizeLimit, existing.count == partitions.count else {
            throw .failed(
                "\(target) is not an unfinished restore of \(topic) with this --time, so it cannot "
                    + "be resumed. Nothing was changed.")
        }
        let client = try host.clientConfiguration(arguments)
        let ranges = try await BoundedReader.offsetRanges(of: target, client, on: host)
        let reader = try await BoundedReader(ranges.mapValues { $0.suffix(1) }, client, on: host)
        var records: [Int32: ConsumerRecord] = [:]
        while let batch = try await reader.next() {
            for record in batch.records { records[record.partition.partition] = record }
        }
        await reader.close()
        return records
    }

    /// Checks that the interrupted restore has left no gap. A broker may have rejected one batch and accepted later
    /// batches, and the last record then has a lower offset than its position in the backup.
    private func check(_ written: ConsumerRecord, equals expected: ProducerRecord?)
        throws(ToolFailure)
    {
        guard let expected, expected.key == written.key, expected.value == written.value,
            expected.timestamp ?? written.timestamp == written.timestamp
        else {
            throw .failed(
                "Offset \(written.offset.rawValue) of \(written.partition) differs from the backup, so the "
                    + "restore cannot be resumed. Delete \(target), and restore without --resume.")
        }
    }

    /// Replaces the temporary configs with the topic's own configs, except for its retention.
    private func applyConfigs(_ admin: Admin) async throws(ToolFailure) {
        let metadata = try await requireSuccess(await admin.describeTopics([target]))
        let factor = metadata.first?.result.value?.partitions.first?.replicas.count ?? 1
        var changes: [ConfigChange] = []
        for case .config(let config) in source.point.settings where config.resourceName == topic {
            guard config.resourceType == ConfigRecord.topicResource, config.isSupported,
                !config.name.hasPrefix("retention."),
                let value = config.adapted(toReplicationFactor: factor)?.value
            else { continue }
            changes.append(.set(config.name, value))
        }
        for (key, _) in temporaryConfigs
        where !key.hasPrefix("retention.") && !changes.contains(where: { $0.key == key }) {
            changes.append(.delete(key))
        }
        try await requireSuccess(
            await admin.alterConfigs(of: ConfigResource(.topic, target), changes))
    }

    /// Writes the committed records, and returns their number.
    private func produce(
        _ filters: [LogID: CommittedRecordFilter], after written: [Int32: ConsumerRecord]
    ) async throws(ToolFailure) -> Int64 {
        var settings = ProducerConfiguration()
        (settings.requestBytesMax, settings.bufferBytes) = (
            Self.recordBytesMax, Self.recordBytesMax
        )
        (settings.batchBytes, settings.compression) = (256 << 10, .lz4)
        let producer = Producer(
            try host.clientConfiguration(arguments), producer: settings, runtime: try host.runtime()
        )
        let failure = FirstFailure()
        var counts: [Int32: Int64] = [:]
        try await forEachChunk("writing \(target)") { chunk in
            guard let partition = partitions[chunk.log] else { return }
            let index = partition.log.partition.partition
            for batch in try filters[chunk.log]?.committedBatches(in: chunk) ?? [] {
                let records = try records(of: batch, in: partition)
                let end = written[index].map { $0.offset.rawValue + 1 } ?? 0
                let skipped = Int(max(0, end - counts[index, default: 0]))
                if let last = written[index], skipped > 0, skipped <= records.count {
                    try check(last, equals: records[skipped - 1])
                }
                counts[index, default: 0] += Int64(records.count)
                await producer.enqueue(Array(records.dropFirst(skipped))) { _, result in
                    if let error = result.error { failure.error.withLock { $0 = $0 ?? error } }
                }
                if let error = failure.error.withLock({ $0 }) { throw error }
            }
        }
        await producer.flush()
        if let error = failure.error.withLock({ $0 }) { throw ToolFailure(error) }
        for (index, last) in written.sorted(by: { $0.key < $1.key })
        where last.offset.rawValue >= counts[index, default: 0] {
            try check(last, equals: nil)
        }
        return counts.values.reduce(0, +)
    }

    private func records(
        of batch: RecordBatchView, in partition: RestorePoint.Partition
    ) throws(RecordBatchError) -> [ProducerRecord] {
        var records: [ProducerRecord] = []
        var cursor = try batch.records()
        while let record = try cursor.next() {
            guard record.offset >= partition.cut.offsets.lowerBound else { continue }
            records.append(
                ProducerRecord(
                    topic: target, partition: partition.log.partition.partition, key: record.key,
                    value: record.value, headers: record.headers,
                    timestamp: record.timestamp < Timestamp(0) ? nil : record.timestamp))
        }
        return records
    }
}
