internal import ClientRuntime
internal import Model
internal import ToolKit

extension OffsetResetter {
    /// Returns the target offsets for a group with the given committed offsets.
    func offsets(
        _ committed: [TopicPartition: CommittedOffset], _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition: Offset] {
        try await offsets(of: try await selectedPartitions(committed, admin), committed, admin)
    }

    /// Returns the partitions that `--topic` specifies or, without that flag, all partitions with a committed offset.
    func selectedPartitions(
        _ committed: [TopicPartition: CommittedOffset], _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition] {
        guard arguments.has("topic") else { return committed.keys.sorted() }
        if let namedPartitions { return namedPartitions }
        return try await Self.resolveExistingPartitions(arguments.identifiers("topic"), admin)
    }

    func offsets(
        of partitions: [TopicPartition], _ committed: [TopicPartition: CommittedOffset],
        _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition: Offset] {
        switch method {
        case .earliest: return try await logOffsets(partitions, .earliest, admin)
        case .latest: return try await logOffsets(partitions, .latest, admin)
        case .current:
            var found = try await logOffsets(
                partitions.filter { committed[$0] == nil }, .latest, admin)
            for partition in partitions {
                if let offset = committed[partition] { found[partition] = offset.offset }
            }
            return found
        case .offset(let offset):
            return try await clampToLogRange(
                Dictionary(uniqueKeysWithValues: partitions.map { ($0, Offset(offset)) }),
                admin)
        case .shift(let count):
            var shifted: [TopicPartition: Offset] = [:]
            for partition in partitions {
                guard let offset = committed[partition] else {
                    throw .failed(
                        "Error: Cannot shift offset for partition \(partition) since there is no "
                            + "current committed offset")
                }
                shifted[partition] = Offset(Self.saturatingSum(offset.offset.rawValue, count))
            }
            return try await clampToLogRange(shifted, admin)
        case .time(let time): return try await offsetsForTime(time, partitions, admin)
        case .duration(let length):
            return try await offsetsForTime(Self.time(ago: length, admin), partitions, admin)
        case .file: return [:]
        }
    }

    static func time(ago length: Duration, _ admin: Admin) async -> Timestamp {
        Timestamp(max(0, saturatingSum(await admin.wallTime().rawValue, -length.inMilliseconds)))
    }

    /// Adds two numbers and saturates on overflow.
    static func saturatingSum(_ a: Int64, _ b: Int64) -> Int64 {
        let (sum, isTooLarge) = a.addingReportingOverflow(b)
        return isTooLarge ? (b < 0 ? .min : .max) : sum
    }

    /// Returns each partition's first offset at or after `time`, or its end offset if there is no such record.
    private func offsetsForTime(
        _ time: Timestamp, _ partitions: [TopicPartition], _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition: Offset] {
        var found = try await logOffsets(partitions, .timestamp(time), admin)
        let without = partitions.filter { found[$0] == Offset.none }
        for partition in without {
            host.output.line(
                "\nWarn: Partition \(partition.partition) from topic \(partition.topic) is empty. "
                    + "Falling back to latest known offset.")
        }
        let ends = try await logOffsets(without, .latest, admin)
        found.merge(ends) { _, end in end }
        return found
    }

    /// Clamps each offset to the range between the partition's earliest and latest offsets.
    func clampToLogRange(
        _ offsets: [TopicPartition: Offset], _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition: Offset] {
        let partitions = offsets.keys.sorted()
        let starts = try await logOffsets(partitions, .earliest, admin)
        let ends = try await logOffsets(partitions, .latest, admin)
        var clamped = offsets
        for partition in partitions {
            guard let start = starts[partition], let end = ends[partition] else { continue }
            guard let offset = offsets[partition] else { continue }
            let nearest = min(max(offset, start), end)
            guard nearest != offset else { continue }
            host.output.error(
                "New offset (\(offset.rawValue)) is \(offset > end ? "higher than latest" : "lower than earliest") "
                    + "offset for topic partition \(partition). Value will be set to "
                    + "\(nearest.rawValue).")
            clamped[partition] = nearest
        }
        return clamped
    }

    private func logOffsets(
        _ partitions: [TopicPartition], _ spec: OffsetSpec, _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition: Offset] {
        if let offsets = batch.loadedOffsets(spec, of: partitions) { return offsets }
        return try await Self.listOffsets(partitions, spec, admin)
    }

    /// Lists the offsets of the partitions. Throws if the lookup fails for any partition.
    static func listOffsets(
        _ partitions: [TopicPartition], _ spec: OffsetSpec, _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition: Offset] {
        let results = try await requireSuccess(
            await admin.listOffsets(partitions.map { (partition: $0, spec: spec) }),
            errorPrefix: "Error: ")
        var found: [TopicPartition: Offset] = [:]
        for (partition, result) in results {
            switch result {
            case .success(let listed): found[partition] = listed.offset
            case .failure(let error):
                throw .failed("Error: \(partition): \(error.description)")
            }
        }
        return found
    }

    /// Resolves `topic` or `topic:0,1` arguments to sorted partitions. Throws if a topic or partition does not exist.
    static func resolveExistingPartitions(
        _ names: [Identifier], _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition] {
        let (known, unknown) = try await partitions(of: names, admin)
        guard unknown.isEmpty else {
            let names = unknown.map { topic, number in number.map { "\(topic)-\($0)" } ?? topic }
            throw .failed(
                "Error: The partitions \"\(names.joined(separator: ","))\" do not exist")
        }
        return known
    }

    /// Resolves `topic` or `topic:0,1` arguments to the sorted existing partitions and the unknown topics and
    /// partitions.
    static func partitions(
        of names: [Identifier], _ admin: Admin
    ) async throws(ToolFailure) -> (
        known: [TopicPartition], unknown: [(topic: Identifier, partition: Int32?)]
    ) {
        var selections: [(topic: Identifier, numbers: [Int32]?)] = []
        for name in names.map(\.text) {
            guard let colon = name.lastIndex(of: ":") else {
                selections.append((Identifier(name), nil))
                continue
            }
            var numbers: [Int32] = []
            for part in name[name.index(after: colon)...].split(separator: ",") {
                guard let number = Int32(part), number >= 0 else {
                    throw .usage("Invalid partition '\(part)' specified in topic arg '\(name)'")
                }
                numbers.append(number)
            }
            selections.append((Identifier(String(name[..<colon])), numbers))
        }
        let topics = Set(selections.map(\.topic)).sorted()
        let described = try await requireSuccess(
            await admin.describeTopics(topics), errorPrefix: "Error: ")
        var counts: [Identifier: Int32] = [:]
        for (name, result) in described {
            if case .success(let topic) = result {
                counts[name] = Int32(clamping: topic.partitions.count)
            }
        }
        var known: Set<TopicPartition> = []
        var unknown: [(topic: Identifier, partition: Int32?)] = []
        for item in selections {
            let count = counts[item.topic] ?? 0
            let numbers = item.numbers ?? Array(0..<count)
            if count == 0 { unknown.append((item.topic, nil)) }
            for number in numbers where count > 0 {
                let partition = TopicPartition(item.topic, number)
                if number < count {
                    known.insert(partition)
                } else {
                    unknown.append((item.topic, number))
                }
            }
        }
        return (known.sorted(), unknown)
    }
}
