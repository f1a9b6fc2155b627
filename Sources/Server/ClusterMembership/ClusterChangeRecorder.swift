internal import InternalRecords
internal import Metadata
internal import Model
internal import Telemetry

/// Derives the web console's timeline from the committed batches of the metadata log
/// (docs/design/tools-and-console.md).
struct ClusterChangeRecorder {
    private(set) var log = ClusterChangeLog()

    /// Records that a snapshot has replaced the metadata. The changes that it contains are unknown.
    mutating func recordSnapshot(now: Instant) { log.lastModified = now }

    /// Records the effect of one batch.
    ///
    /// - Parameter controller: The leader of the batch's term, if this node knows it.
    mutating func record(
        _ records: [MetadataRecord], before: MetadataImage, after: MetadataImage,
        controller: BrokerID?, now: Instant
    ) {
        var change = ClusterChange(time: after.position.timestamp)
        if after.position.term != before.position.term {
            change.newController = (after.position.term, controller)
        }
        var keys: [PartitionKey] = []
        var changesBrokers = false
        for record in records {
            if case .noOp = record { continue }
            log.lastModified = now
            switch record {
            case .partitionChange(let changed):
                keys.append(PartitionKey(TopicID(changed.topicID), changed.partitionID))
            case .topic(let topic): change.createdTopics.append(topic.name)
            case .removeTopic(let removed):
                if let topic = before.topic(TopicID(removed.topicID)) {
                    change.deletedTopics.append(topic.name)
                }
            case .registerBroker, .unregisterBroker, .fenceBroker, .unfenceBroker,
                .brokerRegistrationChange:
                changesBrokers = true
            default: break
            }
        }
        if changesBrokers { change.brokerEvents = Self.brokerEvents(before, after) }
        if !keys.isEmpty { Self.addTransitions(of: keys, before, after, to: &change) }
        log.append(change)
    }

    private static func addTransitions(
        of keys: [PartitionKey], _ before: MetadataImage, _ after: MetadataImage,
        to change: inout ClusterChange
    ) {
        func state(_ partition: PartitionImage) -> ClusterChange.PartitionState {
            ClusterChange.PartitionState(
                leader: partition.leader ?? .none, replicas: partition.replicas, isr: partition.isr,
                isReassigning: partition.isReassigning)
        }
        var seen: Set<PartitionKey> = []
        change.setTransitions(
            keys.compactMap { key in
                guard seen.insert(key).inserted, let topic = after.topic(key.topicID),
                    let old = before.partition(key), let new = topic.partition(key.partition)
                else { return nil }
                return (TopicPartition(topic.name, key.partition), state(old), state(new))
            })
        for broker in after.allBrokers where !broker.isActive {
            change.inactiveBrokers[broker.id] =
                broker.isInControlledShutdown ? .shuttingDown : .fenced
        }
    }

    private static func brokerEvents(
        _ before: MetadataImage, _ after: MetadataImage
    ) -> [(broker: BrokerID, event: ClusterChange.BrokerEvent)] {
        var events: [(broker: BrokerID, event: ClusterChange.BrokerEvent)] = []
        for new in after.allBrokers {
            guard let old = before.brokers[new.id], old.incarnationID == new.incarnationID else {
                events.append((new.id, .registered))
                continue
            }
            if new.isFenced != old.isFenced {
                let fenced: ClusterChange.BrokerEvent =
                    old.isInControlledShutdown ? .shutdownCompleted : .fenced
                events.append((new.id, new.isFenced ? fenced : .unfenced))
            } else if new.isInControlledShutdown, !old.isInControlledShutdown {
                events.append((new.id, .shutdownStarted))
            }
            if new.offlineDirectories.count > old.offlineDirectories.count {
                events.append((new.id, .logDirectoryFailed))
            }
        }
        let removed = before.allBrokers.filter { after.brokers[$0.id] == nil }
        return events + removed.map { ($0.id, .unregistered) }
    }
}
