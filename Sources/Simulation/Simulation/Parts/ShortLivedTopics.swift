internal import InvariantChecking
internal import Metadata
internal import Model
internal import SimulatedIO

/// Short-lived topics that are created and deleted under reused names during fault injection. They receive occasional
/// records, and many get their first record while they are being deleted.
final class ShortLivedTopics {
    struct Topic {
        let name: Identifier
        var partitionCount: Int32
    }

    /// The maximum number of topics that exist at the same time.
    static let countMax = 4
    /// The number of records produced to each partition while its topic is being deleted.
    static let recordsDuringDeletion = 4

    private let cluster: SimulatedCluster
    private let writer: TargetNodeProducer
    private var topics: [Topic] = []
    /// The topic most recently chosen for deletion.
    private var leaving: Topic?

    init(on cluster: SimulatedCluster) {
        self.cluster = cluster
        writer = TargetNodeProducer(on: cluster.makeClient())
        cluster.checker.onTopicDeleted = { [weak self] in self?.deleted($0) }
    }

    /// Returns a new topic to create, or nil if `countMax` topics exist.
    func make() -> Topic? {
        let names: [Identifier] = (0..<Self.countMax).map { "churn-\($0)" }
        guard let name = names.first(where: { name in !topics.contains { $0.name == name } })
        else { return nil }
        let topic = Topic(name: name, partitionCount: Int32(cluster.randomInt(1...4)))
        topics.append(topic)
        return topic
    }

    /// Returns a random topic with its partition count incremented, or nil if no topic exists.
    func grow() -> Topic? {
        guard !topics.isEmpty else { return nil }
        let index = cluster.randomInt(0...topics.count - 1)
        topics[index].partitionCount += 1
        return topics[index]
    }

    /// Returns a random topic to delete, or nil if no topic exists.
    func remove() -> Topic? {
        guard !topics.isEmpty else { return nil }
        let topic = topics.remove(at: cluster.randomInt(0...topics.count - 1))
        leaving = topic
        return topic
    }

    /// Produces to each partition of a random topic and returns that topic to be deleted and recreated. Returns nil if
    /// no topic exists.
    func replace() -> Topic? {
        guard !topics.isEmpty else { return nil }
        let topic = topics[cluster.randomInt(0...topics.count - 1)]
        leaving = topic
        writeEverywhere(topic)
        return topic
    }

    /// Produces one record to each existing partition of the topic.
    func writeEverywhere(_ topic: Topic) {
        for number in 0..<topic.partitionCount { write(to: TopicPartition(topic.name, number)) }
    }

    /// Produces to a deleted topic's partitions while the brokers remove their logs.
    private func deleted(_ id: TopicID) {
        guard let topic = leaving else { return }
        let topicPartitions = (0..<topic.partitionCount).map { TopicPartition(topic.name, $0) }
        for topicPartition in topicPartitions
        where cluster.checker.key(of: topicPartition)?.topicID == id {
            for _ in 0..<Self.recordsDuringDeletion {
                cluster.time.schedule(after: .microseconds(cluster.randomInt(0...2_500))) {
                    [self] in
                    write(to: topicPartition)
                }
            }
        }
    }

    /// Produces one record to a random partition, if any topic exists.
    func writeToRandomPartition() {
        guard !topics.isEmpty else { return }
        let topic = topics[cluster.randomInt(0...topics.count - 1)]
        let number = Int32(cluster.randomInt(0...Int(topic.partitionCount) - 1))
        write(to: TopicPartition(topic.name, number))
    }

    /// Produces a record whose value is the topic id, and checks that the log has no records from an earlier topic with
    /// the same name.
    private func write(to topicPartition: TopicPartition) {
        let checker = cluster.checker
        guard let key = checker.key(of: topicPartition),
            let leader = checker.leadership(of: topicPartition)?.node
        else { return }
        let text = "\(key.topicID)"
        writer.write(text, to: key, on: leader) { _ in
            guard checker.key(of: topicPartition) == key,
                let other = checker.values(of: topicPartition, on: leader).first(where: {
                    $0 != text
                })
            else { return }
            checker.report(.onlyWhatWasSent, "\(topicPartition) of topic \(text) has \(other)")
        }
    }
}
