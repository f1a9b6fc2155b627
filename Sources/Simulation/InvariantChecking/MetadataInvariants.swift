internal import InternalRecords
internal import Metadata
internal import Model
internal import Records
internal import Wire

/// The invariants of the metadata images that nodes have applied. Nodes apply only committed records, so the first
/// image observed at an offset is the reference for all nodes.
final class MetadataInvariants {
    /// The maximum number of metadata images retained for comparison.
    static let imagesMax = 400

    private let violations: ViolationLog
    private var images: [Offset: MetadataImage] = [:]
    private var order: [Offset] = []
    private var newest = Offset.none
    private var unhealthyReasonOffset: Offset?
    private var cachedUnhealthyReason: String?
    /// The newest metadata image observed on any node.
    private var latest = MetadataImage()
    private var states: [PartitionKey: [PartitionEpoch: PartitionImage]] = [:]
    private var keys: [TopicPartition: PartitionKey] = [:]
    private var applied: [BrokerID: Offset] = [:]
    /// The invariant checker's reference metadata image, built by replaying the committed records one at a time.
    private(set) var referenceImage = MetadataImage()
    /// Called for each newly observed version of a partition's metadata, with the partition's key and name.
    var changed: (PartitionKey, TopicPartition, PartitionImage) -> Void = { _, _, _ in }

    /// Called for each topic whose deletion was committed.
    var deleted: (TopicID) -> Void = { _ in }
    /// Called with the reference image after each committed batch that has metadata records.
    var batchReplayed: (MetadataImage) -> Void = { _ in }

    init(_ violations: ViolationLog) { self.violations = violations }

    /// Replays newly committed batches. Nodes are observed only once per event loop iteration, so this replay also
    /// finds partition states that every node skips. Batches are applied atomically, so `changed` is not called for
    /// intermediate states within a batch.
    func committed(_ batches: [RecordBatchView]) {
        do {
            for batch in batches where !batch.isControl {
                var cursor = try batch.records()
                var changedKeys: [PartitionKey] = []
                while let record = try cursor.next() {
                    guard let value = record.value else { continue }
                    changedKeys += replayed(
                        try referenceImage.apply(try MetadataRecord(framed: value)))
                }
                notifyChanges(changedKeys)
                batchReplayed(referenceImage)
            }
        } catch {
            violations.report(.metadataAgrees, "cannot replay the committed metadata: \(error)")
        }
    }

    /// Rebuilds the checker's metadata image (`referenceImage`) after a quorum recovery. `records` are the contents of
    /// the recovered metadata snapshot.
    func restart(with records: [MetadataRecord]) {
        referenceImage = MetadataImage()
        do {
            notifyChanges(try records.flatMap { replayed(try referenceImage.apply($0)) })
        } catch {
            violations.report(.metadataAgrees, "cannot replay the recovered metadata: \(error)")
        }
    }

    private func notifyChanges(_ changedKeys: [PartitionKey]) {
        for (index, key) in changedKeys.enumerated()
        where !changedKeys[(index + 1)...].contains(key) {
            guard let topic = referenceImage.topic(key.topicID),
                let state = topic.partition(key.partition)
            else { continue }
            changed(key, TopicPartition(topic.name, key.partition), state)
        }
    }

    /// Stores the partition metadata that `change` produced, and returns the partitions whose metadata was not seen
    /// before.
    private func replayed(_ change: MetadataChange) -> [PartitionKey] {
        if case .topicDeleted(let topic) = change { deleted(topic.id) }
        let keys: [PartitionKey] =
            switch change {
            case .partition(let key): [key]
            case .partitions(let keys): keys
            default: []
            }
        return keys.filter { key in
            guard let topic = referenceImage.topic(key.topicID),
                let state = topic.partition(key.partition)
            else { return false }
            let name = TopicPartition(topic.name, key.partition)
            return recordState(state, of: key, name, from: "the committed log")
        }
    }

    func observe(_ image: MetadataImage, of node: BrokerID) {
        let offset = image.position.lastOffset
        guard applied[node] != offset, offset >= .zero else { return }
        applied[node] = offset
        var content = image
        content.advance(to: .start)
        if let known = images[offset] {
            if known != content {
                violations.report(
                    .metadataAgrees,
                    "node \(node.rawValue) differs from another node at metadata offset \(offset.rawValue)"
                )
            }
            return
        }
        keep(content, at: offset)
        // Nodes are observed once per event loop iteration, so a lagging node may expose states that another node
        // skipped.
        let isNewest = offset > newest
        newest = max(newest, offset)
        let fenced = image.allBrokers.filter(\.isFenced).map(\.id)
        if isNewest { latest = image }
        image.forEachPartition { topic, key, partition in
            let name = TopicPartition(topic.name, key.partition)
            checkFenced(fenced, name, partition, at: offset)
            guard recordState(partition, of: key, name, from: "node \(node.rawValue)"), isNewest
            else {
                return
            }
            changed(key, name, partition)
        }
    }

    /// Validates and stores one version of a partition's metadata. Returns true if that version was not seen before.
    private func recordState(
        _ partition: PartitionImage, of key: PartitionKey, _ name: TopicPartition,
        from source: String
    ) -> Bool {
        let known = states[key]?[partition.partitionEpoch]
        guard known != partition else { return false }
        if known != nil {
            violations.report(
                .metadataAgrees,
                "\(source) has a conflicting state of \(name) at partition epoch "
                    + "\(partition.partitionEpoch.rawValue)")
        }
        keys[name] = key
        states[key, default: [:]][partition.partitionEpoch] = partition
        if let violation = partition.violation {
            violations.report(.partitionStatesAreValid, "\(name): \(violation)")
        }
        return true
    }

    private func checkFenced(
        _ fenced: [BrokerID], _ name: TopicPartition, _ partition: PartitionImage, at offset: Offset
    ) {
        guard let member = partition.isr.first(where: fenced.contains) else { return }
        // Without ELR, the last ISR member stays in the ISR when it is fenced, but it is not the leader.
        guard partition.leader != nil || partition.isr.count > 1 else { return }
        violations.report(
            .fencedAreNotInSync,
            "\(name): broker \(member.rawValue) is fenced and in the ISR at \(offset.rawValue)")
    }

    private func keep(_ image: MetadataImage, at offset: Offset) {
        images[offset] = image
        order.append(offset)
        if order.count > Self.imagesMax { images[order.removeFirst()] = nil }
    }

    /// The reason why the cluster is not fully healthy: a fenced broker, a leaderless partition or an under-replicated
    /// partition. Nil if the cluster is healthy.
    var unhealthyReason: String? {
        if unhealthyReasonOffset != newest {
            unhealthyReasonOffset = newest
            cachedUnhealthyReason = findUnhealthyReason()
        }
        return cachedUnhealthyReason
    }

    /// Returns whether some partitions are leaderless, and the last leader of each of them is one of `brokers`.
    func lacksLeader(since brokers: [BrokerID]) -> Bool {
        var lacks = false
        var isAll = true
        latest.forEachPartition { _, _, partition in
            guard partition.leader == nil else { return }
            lacks = true
            isAll = isAll && (partition.isr + partition.lastKnownELR).allSatisfy(brokers.contains)
        }
        return lacks && isAll
    }

    private func findUnhealthyReason() -> String? {
        for broker in latest.allBrokers where broker.isFenced {
            return "broker \(broker.id.rawValue) is fenced"
        }
        var found: String?
        latest.forEachPartition { topic, key, partition in
            guard found == nil else { return }
            let isFullyReplicated =
                partition.leader != nil && partition.isr.count == partition.replicas.count
            guard !isFullyReplicated else { return }
            found =
                "\(topic.name)-\(key.partition) has leader \(partition.leader?.rawValue ?? -1) and ISR "
                + "\(partition.isr.map(\.rawValue)) of \(partition.replicas.map(\.rawValue))"
        }
        return found
    }

    /// Returns the partition metadata that the controller committed at partition epoch `epoch`.
    func state(of key: PartitionKey, at epoch: PartitionEpoch) -> PartitionImage? {
        states[key]?[epoch]
    }

    func key(of name: TopicPartition) -> PartitionKey? { keys[name] }
}
