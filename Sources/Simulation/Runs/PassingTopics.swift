internal import Metadata
internal import Model

/// Topics that come and go while faults strike, under names that are used again. Now and then somebody writes to
/// them: to many the first record comes as they go.
final class PassingTopics {
    struct Topic {
        let name: Identifier
        var partitionCount: Int32
    }

    /// Topics that are there at once.
    static let countMax = 4
    /// Records that each partition gets while its topic goes.
    static let lastWords = 4

    private let cluster: SimulatedCluster
    private let writer: RecordWriter
    private var topics: [Topic] = []
    /// The last that was to be deleted.
    private var leaving: Topic?

    init(on cluster: SimulatedCluster) {
        self.cluster = cluster
        writer = RecordWriter(on: cluster.makeClient())
        cluster.checker.whenDeleted = { [weak self] in self?.deleted($0) }
    }

    /// A topic that is to be made; nil if there are enough.
    func make() -> Topic? {
        let names: [Identifier] = (0..<Self.countMax).map { "chore-\($0)" }
        guard let name = names.first(where: { name in !topics.contains { $0.name == name } })
        else { return nil }
        let topic = Topic(name: name, partitionCount: Int32(cluster.draw(1...4)))
        topics.append(topic)
        return topic
    }

    /// A topic that gets one partition more; nil if there is none.
    func grow() -> Topic? {
        guard !topics.isEmpty else { return nil }
        let index = cluster.draw(0...topics.count - 1)
        topics[index].partitionCount += 1
        return topics[index]
    }

    /// A topic that is to be deleted; nil if there is none.
    func remove() -> Topic? {
        guard !topics.isEmpty else { return nil }
        let topic = topics.remove(at: cluster.draw(0...topics.count - 1))
        leaving = topic
        return topic
    }

    /// A topic that is to be deleted and made anew at once, with something in each of its logs; nil if there is none.
    func replace() -> Topic? {
        guard !topics.isEmpty else { return nil }
        let topic = topics[cluster.draw(0...topics.count - 1)]
        leaving = topic
        writeEverywhere(topic)
        return topic
    }

    /// Writes to all partitions of a topic, if they are there.
    func writeEverywhere(_ topic: Topic) {
        for number in 0..<topic.partitionCount { write(to: TopicPartition(topic.name, number)) }
    }

    /// Its partitions are written to as their logs are taken away.
    private func deleted(_ id: TopicID) {
        guard let topic = leaving else { return }
        let places = (0..<topic.partitionCount).map { TopicPartition(topic.name, $0) }
        for place in places where cluster.checker.key(of: place)?.topicID == id {
            for _ in 0..<Self.lastWords {
                cluster.time.schedule(after: .microseconds(cluster.draw(0...2_500))) { [self] in
                    write(to: place)
                }
            }
        }
    }

    /// Writes to one partition, if there is any.
    func visit() {
        guard !topics.isEmpty else { return }
        let topic = topics[cluster.draw(0...topics.count - 1)]
        let number = Int32(cluster.draw(0...Int(topic.partitionCount) - 1))
        write(to: TopicPartition(topic.name, number))
    }

    /// Each record names its topic by what no other one has: a topic that is new has none of its namesake's.
    private func write(to place: TopicPartition) {
        let checker = cluster.checker
        guard let key = checker.key(of: place), let leader = checker.leadership(of: place)?.node
        else { return }
        let text = "\(key.topicID)"
        writer.write(text, to: key, on: leader) { _ in
            guard checker.key(of: place) == key,
                let other = checker.values(of: place, on: leader).first(where: { $0 != text })
            else { return }
            checker.report(.onlyWhatWasSent, "\(place) of topic \(text) has \(other)")
        }
    }
}
