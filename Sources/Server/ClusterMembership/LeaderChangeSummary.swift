internal import Metadata
internal import Model
internal import Telemetry

/// A summary of the partitions whose leadership one metadata update moved away from one broker.
struct LeaderChangeSummary {
    /// The maximum number of partitions that a log line lists by name.
    static let listedMax = 10

    /// The previous leader, or nil for partitions that had none.
    let from: BrokerID?
    /// The topics in which a partition has a new leader.
    private(set) var topics: Set<TopicID> = []
    private var count = 0
    private var listed: [String] = []

    init(from: BrokerID?) { self.from = from }

    /// Groups the leader changes in `delta` by previous leader, in ascending order. New partitions are not included.
    static func all(in delta: MetadataDelta, _ image: MetadataImage) -> [LeaderChangeSummary] {
        var moves: [BrokerID: LeaderChangeSummary] = [:]
        delta.forEachPartition(in: image) { change in
            guard let before = change.before, before.leader != change.after.leader else { return }
            moves[before.leader ?? .none, default: LeaderChangeSummary(from: before.leader)].add(
                TopicPartition(change.topic, change.key.partition), of: change.key.topicID,
                to: change.after.leader)
        }
        return moves.sorted { $0.key < $1.key }.map(\.value)
    }

    mutating func add(_ partition: TopicPartition, of topic: TopicID, to leader: BrokerID?) {
        count += 1
        if leader != nil { topics.insert(topic) }
        if listed.count < Self.listedMax { listed.append("\(partition) to \(Self.name(leader))") }
    }

    /// The fields of the `leadersMoved` log line.
    var logFields: LogFields {
        let rest = count > listed.count ? " and \(count - listed.count) more" : ""
        return [
            "from": Self.name(from), "partitions": count,
            "moves": listed.joined(separator: ", ") + rest,
        ]
    }

    private static func name(_ broker: BrokerID?) -> String {
        broker.map { "\($0.rawValue)" } ?? "none"
    }
}
