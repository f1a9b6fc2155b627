internal import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Metadata
internal import MirrorCore
internal import Mirroring
internal import Model
internal import Ports
internal import Replicas
internal import ServerCore
internal import Telemetry

/// The component that copies one mirror's records into the partitions that one broker shard leads. It keeps one
/// `ReplicaCopy` for each such partition.
final class MirrorCopier {
    private let name: Identifier
    private let manager: MirrorManager
    private let fetcher: SourceFetcher
    private let bytesPerSecond: Int?
    private var copies: [PartitionKey: ReplicaCopy] = [:]
    /// For each partition whose copying could not start, the reason why the local log could not be read.
    private var startFailures: [PartitionKey: String] = [:]
    /// For each partition, the latest warning that the mirror has missed records of the source cluster. The warning is
    /// kept even after the partition's `ReplicaCopy` has been discarded.
    private var warnings: [TopicPartition: String] = [:]

    init(_ name: Identifier, _ source: MirrorSource, _ manager: MirrorManager) {
        (self.name, self.manager) = (name, manager)
        (fetcher, bytesPerSecond) = (SourceFetcher(source), source.settings.bytesPerSecond)
    }

    func close() { fetcher.close() }

    /// Updates the set of partitions that this event loop copies from the source cluster. A mirrored partition gets a
    /// `ReplicaCopy` if its leader runs on this event loop, and if its topic is in one of two phases: copying records,
    /// or finding the offset at which the local log diverges from the source's log. All other `ReplicaCopy` objects are
    /// discarded.
    func update() {
        var current: [PartitionKey: ReplicaCopy] = [:]
        var partitionCount = 0
        startFailures = [:]
        for (id, state) in manager.activeTopics
        where state.mirrorName == name && (state.phase.isCopying || state.phase == .logAlignment) {
            partitionCount += state.partitions.count
            for partition in manager.partitions(of: id) where partition.role == .leader {
                current[partition.key] = copy(of: partition)
            }
        }
        copies = current
        // Divide the mirror's throttle among the broker shards, in proportion to the partitions that each shard copies.
        fetcher.bytesPerSecond = bytesPerSecond.map {
            max(1, $0 * copies.count / max(partitionCount, 1))
        }
        fetcher.assign(copies.values.sorted { $0.partition.name < $1.partition.name })
    }

    private func copy(of partition: Partition) -> ReplicaCopy? {
        let previous = copies[partition.key]
        if let warning = previous?.copy.warning, warnings[partition.name] != warning,
            previous?.isAligning == false
        {
            warnings[partition.name] = warning
            manager.context.node.log.warn(
                "mirrorMissedRecords",
                ["mirror": name, "partition": partition.name, "cause": warning])
        }
        if let previous, previous.partition === partition, previous.isCurrent { return previous }
        guard let mirror = partition.mirror else { return nil }
        let topic = mirror.topic
        let cutTime =
            topic.isInCut
            ? manager.context.image.cutTime(ofMirror: name) : Timestamp(topic.cutTimeMs)
        do throws(LogError) {
            let copy = try ReplicaCopy(partition, mirror, caughtUpTime: cutTime ?? Timestamp(0))
            copy.problem = previous?.problem
            return copy
        } catch {
            startFailures[partition.key] = "The end of the log cannot be read: \(error)"
            return nil
        }
    }

    func complete(_ report: inout ClusterMirrorReport, for query: ClusterMirrorQuery) {
        if let problem = fetcher.problem, !copies.isEmpty {
            report.problems.append(problem.truncated(toBytes: 2_000))
        }
        report.warnings += warnings.sorted { $0.key < $1.key }.map {
            "Partition \($0.key): \($0.value)"
        }
        for index in report.partitions.indices {
            let key = PartitionKey(
                TopicID(report.partitions[index].topicID), report.partitions[index].index)
            if let failure = startFailures[key] { report.partitions[index].problem = failure }
            copies[key]?.complete(&report.partitions[index], for: query)
        }
    }
}
