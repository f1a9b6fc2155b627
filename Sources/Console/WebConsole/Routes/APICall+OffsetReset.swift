internal import Diagnostics
internal import ClientRuntime
internal import Health
internal import Model
internal import TextFormats

/// The routes that reset a group's offsets. The reset commits exactly the offsets that the user has previewed.
extension APICall {
    private enum OffsetResetTarget { case earliest, latest, offset, time, shift }

    func previewOffsetReset() async throws -> JSONValue {
        let id = try parameters.name("id")
        let target: OffsetResetTarget = try parameters.choice(
            "to",
            [
                "earliest": .earliest, "latest": .latest, "offset": .offset, "time": .time,
                "shift": .shift,
            ])
        let value =
            target == .earliest || target == .latest
            ? 0
            : try parameters.integer("value", in: (target == .shift ? -Int64.max : 0)...Int64.max)
        let type = try await type(ofGroup: id)
        let current = Dictionary(try await committedOffsets(by: id, type: type).map { ($0, $1) }) {
            $1
        }
        let topology = try await view.topology.value()
        let partitions =
            try await selectedPartitions() ?? current.keys.filter { topology[$0] != nil }.sorted()
        let topics = Set(partitions.map(\.topic)).compactMap { topology[$0] }
        let starts = await PerPartitionNumbers.offsets(.earliest, of: topics, using: view.reader)
        let ends = await PerPartitionNumbers.offsets(.latest, of: topics, using: view.reader)
        // Use `Admin.listOffsets`, because it distinguishes a failed look-up from a timestamp after the last record.
        let byTime = try await admin.listOffsets(
            target == .time ? partitions.map { ($0, .timestamp(Timestamp(value))) } : [])
        let offsets = try partitions.enumerated().map { index, partition in
            guard let start = starts[partition], let end = ends[partition] else {
                throw APIError(.unavailable, "The leader of \(partition) is not available.")
            }
            var wanted = target == .latest ? end : value
            if target == .time {
                let found = try byTime[index].result.get().offset.rawValue
                wanted = found < 0 ? end : found
            } else if target == .shift {
                let base = current[partition] ?? start
                wanted = value < 0 ? base + value : base.addingSaturating(value)
            }
            let offset = min(max(wanted, start), end)
            return partition.jsonValue.adding([
                "current": current[partition], "target": offset,
                "lagBefore": current[partition].map { max(0, end - $0) }, "lagAfter": end - offset,
            ])
        }
        return object([
            "active": try await !groupState(id, type: type).members.isEmpty, "offsets": offsets,
        ])
    }

    /// Returns the partitions that the parameters `topic` and `partitions` select, or nil if there is no `topic`.
    private func selectedPartitions() async throws -> [TopicPartition]? {
        guard let name = try parameters.optionalName("topic") else { return nil }
        let all = 0..<Int32(try await topic(named: name).partitions.count)
        let numbers = Set(try parameters.nonNegativeInt32Array("partitions"))
        if let unknown = numbers.first(where: { !all.contains($0) }) {
            throw APIError(.notFound, "The topic \(name) has no partition \(unknown).")
        }
        return all.filter { numbers.isEmpty || numbers.contains($0) }.map {
            TopicPartition(name, $0)
        }
    }

    func resetOffsets() async throws {
        let id = try parameters.name("id")
        var offsets: [TopicPartition: Offset] = [:]
        for entry in try parameters.objectArray("offsets") {
            offsets[try entry.partition()] = Offset(try entry.integer("target", in: 0...Int64.max))
        }
        guard !offsets.isEmpty else {
            throw parameters.invalidValueError("offsets", "a non-empty array")
        }
        let type = try await type(ofGroup: id)
        guard try await groupState(id, type: type).members.isEmpty else {
            throw APIError(
                .conflict,
                "The group \(id) has members. Stop its consumers, then reset the offsets.")
        }
        let results =
            type == "Share"
            ? try await admin.alterShareGroupOffsets(id, offsets)
            : try await admin.alterGroupOffsets(id, offsets.mapValues { CommittedOffset($0) })
        let failures = results.compactMap(\.failure)
        guard let first = failures.first.map({ APIError($0) }) else { return }
        throw APIError(
            first.code,
            "\(failures.count) of \(counted(results.count, "offset")) could not be reset. \(first.message)"
        )
    }
}
