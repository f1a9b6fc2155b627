internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Patterns
internal import Records

/// The blocking lookups of partitions and records for a sink that stores offsets with its data.
struct SinkTopicLookup: SinkPartitionLookup {
    private let services: PluginServices
    private let scanner: TopicScanner

    init(_ services: PluginServices) throws(ConnectError) {
        self.services = services
        // Use the consumer's credentials, which may describe the topics. The admin client may have no credentials.
        scanner = try TopicScanner(services, role: .consumer)
        scanner.readsOnlyCommitted = false
    }

    func subscribedTopics() throws(ConnectError) -> [String] {
        let config = services.setup.config
        let named = config[ConnectorSetting.topics].filter { !$0.isEmpty }
        guard named.isEmpty else { return Set(named).sorted() }
        let topics = try scanner.admin.perform("list the topics") { try await $0.listTopics() }
        do {
            let pattern = try CapturingPattern(config[ConnectorSetting.topicsPattern])
            return try topics.filter { try !$0.isInternal && pattern.matches($0.name.text) }
                .map(\.name.text)
        } catch {
            throw ConnectError(.config, "The setting topics.regex cannot be applied: \(error).")
        }
    }

    func partitionStates(of topics: [String]) throws(ConnectError) -> [SinkPartition:
        SinkPartitionState]
    {
        let logs = try scanner.logs(of: topics)
        guard !logs.isEmpty else { return [:] }
        let group = services.setup.clients.groupID
        let committed = try scanner.admin.perform("read the offsets of group \(group)") {
            try await $0.listGroupOffsets(group)
        }
        var states: [SinkPartition: SinkPartitionState] = [:]
        for (partition, log) in logs {
            states[SinkPartition(partition)] = SinkPartitionState(
                topicID: log.topicID,
                offsets: log.offsets.lowerBound.rawValue..<log.offsets.upperBound.rawValue,
                committedOffset: committed[partition]?.offset.rawValue)
        }
        return states
    }

    func lookUpRecords(_ records: [SinkPartition: RecordIdentity]) throws(ConnectError)
        -> [SinkPartition: RecordLookupResult]
    {
        let ranges = try retainedRanges(of: records)
        var results = records.mapValues { _ in RecordLookupResult.gone }
        do {
            try scanner.read(ranges, onProgress: { _, _ in try services.interruption.check() }) {
                guard let found = $0.first else { return }
                let origin = SinkPartition(found.partition)
                results[origin] =
                    found.fingerprint == records[origin]?.fingerprint ? .same : .different
            }
        } catch {
            // A deletion during the read is no failure. Each repetition has fewer records to read.
            let retained = try retainedRanges(of: records)
            if retained.count < ranges.count {
                let rest = records.filter { retained[TopicPartition($0.key)] != nil }
                return results.merging(try lookUpRecords(rest)) { $1 }
            }
            throw error as? ConnectError ?? .failed("look up records in the sink's topics", error)
        }
        let gaps = ranges.filter { results[SinkPartition($0.key)] == .gone }.mapValues(\.lowerBound)
        guard !gaps.isEmpty else { return results }
        let marked = try scanner.admin.perform("look up records in the sink's topics") {
            try await $0.partitions(withControlBatchAt: gaps)
        }
        for partition in marked { results[SinkPartition(partition)] = .different }
        return results
    }

    /// Returns a range of one offset for each record that its log still contains.
    private func retainedRanges(of records: [SinkPartition: RecordIdentity]) throws(ConnectError)
        -> TopicScanner.OffsetRanges
    {
        let logs = try scanner.offsetRanges(of: Set(records.keys.map(\.topic)).sorted())
        var ranges = TopicScanner.OffsetRanges()
        for (origin, record) in records {
            let (partition, offset) = (TopicPartition(origin), Offset(record.offset))
            guard logs[partition]?.contains(offset) == true else { continue }
            ranges[partition] = offset..<Offset(record.offset + 1)
        }
        return ranges
    }
}

extension ConsumerRecord {
    /// A fingerprint of the record's timestamp, key and value, which becomes `SinkRecord.fingerprint`. Sinks store the
    /// fingerprint, so the way in which it is computed must not change.
    var fingerprint: UInt64 {
        var checksum: UInt32 = 0
        if let key { checksum = key.crc32c(0..<key.count, from: checksum) }
        if let value { checksum = value.crc32c(0..<value.count, from: checksum) }
        return UInt64(truncatingIfNeeded: timestamp.rawValue) << 32 | UInt64(checksum)
    }
}
