package import InternalRecords
package import Model
internal import Bytes

/// A consistent state of the source cluster at one time, to which a cluster can be restored.
package struct RestorePoint: Sendable {
    /// A partition and the part of its log that belongs to the restore point.
    package struct Partition: Sendable {
        package let id: LogID
        package let log: ArchivedLog
        package let cut: LogCut

        /// Returns true if a restore that starts at `offset` needs any record of `chunk`. The chunk must hold batches
        /// of this partition.
        package func needs(_ chunk: ObjectManifest.Chunk, from offset: Offset = .zero) -> Bool {
            let start = max(offset, cut.offsets.lowerBound)
            return start < cut.offsets.upperBound
                && chunk.offsets.overlaps(start..<cut.offsets.upperBound)
        }

        /// Returns a copy of this partition that covers only `offsets`. This range must lie within the partition's
        /// offset range in the restore point (`cut.offsets`).
        package func limited(to offsets: Range<Offset>) -> Partition {
            Partition(
                id: id, log: log,
                cut: LogCut(offsets: offsets, leaderEpoch: cut.leaderEpoch, markers: []))
        }
    }

    /// The manifest of the backup object that completes the restore point.
    package let manifest: ObjectManifest
    package let state: BackupState
    /// The partitions in ascending order. The partitions of a topic are numbered from 0 without gaps.
    package let partitions: [Partition]
    /// The configs, ACLs and quotas.
    package let settings: [MetadataRecord]

    package init(_ manifest: ObjectManifest, _ state: BackupState) throws(BackupError) {
        self.manifest = manifest
        self.state = state
        var partitions: [Partition] = []
        for (id, log) in state.logs.sorted(by: { $0.value.partition < $1.value.partition }) {
            let previous = partitions.last?.log.partition
            let expected =
                previous?.topic == log.partition.topic ? (previous?.partition ?? 0) + 1 : 0
            guard let cut = state.cuts[id], log.partition.partition == expected else {
                throw .corrupt(manifest.name, "it lacks a partition of \(log.partition.topic)")
            }
            partitions.append(Partition(id: id, log: log, cut: cut))
        }
        self.partitions = partitions
        do throws(DecodeError) {
            settings = try state.settings.map(MetadataRecord.init(framed:))
        } catch {
            throw .corrupt(manifest.name, "its settings cannot be decoded (\(error))")
        }
    }

    package var time: Timestamp { manifest.newestPointTime }

    package var topicCount: Int { partitions.count { $0.log.partition.partition == 0 } }

    /// The topics that used tiered storage in the source cluster, sorted by name. Each element lists the partitions of
    /// one topic.
    package var tieredTopics: [[Partition]] {
        let configs = settings.topicConfigs
        return state.partitionsByTopic.sorted { $0.key < $1.key }
            .filter { configs[$0.key]?["remote.storage.enable"] == "true" }.map(\.value)
    }

    package var groupCount: Int { Set(state.groupOffsets.keys.map(\.group)).count }
}

extension BackupState {
    /// The partitions of each topic, sorted by partition number. Use this property only on the state of a restore
    /// point.
    var partitionsByTopic: [Identifier: [RestorePoint.Partition]] {
        let partitions = logs.sorted { $0.value.partition < $1.value.partition }.compactMap {
            id, log in
            cuts[id].map { RestorePoint.Partition(id: id, log: log, cut: $0) }
        }
        return Dictionary(grouping: partitions, by: \.log.partition.topic)
    }
}

extension [MetadataRecord] {
    /// The topic configs in these metadata records, by topic name and then by config name.
    var topicConfigs: [Identifier: [String: String]] {
        var configs: [Identifier: [String: String]] = [:]
        for case .config(let config) in self where config.resourceType == ConfigRecord.topicResource
        {
            configs[config.resourceName, default: [:]][config.name] = config.value
        }
        return configs
    }
}

extension [RestorePoint.Partition] {
    /// The total number of offsets that the restore point has in these partitions.
    var offsetCount: Int64 {
        map(\.cut.offsets).reduce(0) { $0.addingWithinFormatLimit($1.upperBound - $1.lowerBound) }
    }

    var endOffsetSum: Int64 {
        reduce(0) { $0.addingWithinFormatLimit($1.cut.offsets.upperBound.rawValue) }
    }
}

extension ConfigRecord {
    /// The resource types of the wire protocol.
    package static let topicResource: Int8 = 2
    package static let brokerResource: Int8 = 4
    package static let groupResource: Int8 = 32

    /// The topic configs that decide when records are deleted. The backup stores their effective values even if the
    /// values are defaults, because the brokers of the restored cluster may have other defaults.
    package static let retentionNames = ["cleanup.policy", "retention.bytes", "retention.ms"]

    /// Returns this config adapted to a restored topic, or nil if the restored topic must not have the config.
    /// `min.insync.replicas` is limited to `replicationFactor`. The result is nil for configs that refer to the source
    /// cluster's brokers, to its remote storage, or to an earlier restore.
    ///
    /// - Parameter isTiered: Whether the restored topic uses tiered storage, and thus keeps the configs for it.
    package func adapted(toReplicationFactor replicationFactor: Int, isTiered: Bool = false)
        -> ConfigRecord?
    {
        let sourceSpecific =
            ["leader.replication.", "follower.replication.", "restore."]
            + (isTiered ? [] : ["remote.", "local.retention."])
        guard !sourceSpecific.contains(where: name.hasPrefix) else { return nil }
        var record = self
        if name == "min.insync.replicas", let count = value.flatMap({ Int($0) }) {
            record.value = String(min(count, replicationFactor))
        }
        return record
    }
}
