/// The places in a test case where Kafka Streams omits a copartition requirement that Martlet declares.
/// `docs/streams/from-java.md` lists the same cases.
struct CopartitionOmissions {
    /// The state of the stream or table that an operator returns.
    private struct Lineage {
        var isRekeyed = false
        /// True if Kafka Streams tracks a source by a name that is not the name of a source node in the topology.
        var hasUnknownSource = false
    }

    /// The number of cogroups for which Kafka Streams lists the topics before a repartitioning.
    private(set) var repartitioningCogroups = 0
    private var joinsUnknownSource = false
    private let groupsShareRepartitionTopic: Bool

    private var lineages: [Lineage] = []
    private var streamTopics: Set<String?> = []
    /// The positions of the streams that a join has repartitioned.
    private var repartitionedForJoin: Set<Int> = []

    var isEmpty: Bool {
        repartitioningCogroups == 0 && !joinsUnknownSource && !groupsShareRepartitionTopic
    }

    init(operators: [DifferentialCase.Operator], kafkaGroups: [[String]]) {
        let repartitionTopics = kafkaGroups.joined().filter { $0.hasPrefix("app-") }
        groupsShareRepartitionTopic = Set(repartitionTopics).count < repartitionTopics.count
        for op in operators {
            let result = follow(op)
            lineages.append(result)
        }
    }

    private mutating func follow(_ op: DifferentialCase.Operator) -> Lineage {
        let inputs = op.in.map { lineages[$0] }
        let isRekeyed = op.rekey == true || inputs.contains(where: \.isRekeyed)
        let hasUnknownSource = inputs.contains(where: \.hasUnknownSource)
        let reusesRepartitionTopic = op.twice == true && op.group != nil
        switch op.op {
        case "stream": return Lineage(hasUnknownSource: !streamTopics.insert(op.topic).inserted)
        case "repartition": return Lineage()
        case "map", "flatMap", "selectKey", "process", "windowedToStream":
            return Lineage(isRekeyed: true, hasUnknownSource: hasUnknownSource)
        case "toTable", "aggregate", "windowAggregate":
            return Lineage(hasUnknownSource: isRekeyed ? reusesRepartitionTopic : hasUnknownSource)
        case "tableAggregate": return Lineage(hasUnknownSource: reusesRepartitionTopic)
        case "suppress", "suppressFinal": return Lineage(hasUnknownSource: true)
        case "cogroup", "windowCogroup":
            if isRekeyed { repartitioningCogroups += 1 }
            if hasUnknownSource { joinsUnknownSource = true }
            return Lineage(hasUnknownSource: true)
        case "streamJoin", "streamTableJoin", "tableJoin", "windowedJoin", "foreignJoin":
            let unknown = zip(op.in, inputs).map { position, input in
                guard input.isRekeyed else { return input.hasUnknownSource }
                return !repartitionedForJoin.insert(position).inserted && op.name == nil
            }
            if unknown.contains(true) { joinsUnknownSource = true }
            return Lineage(
                hasUnknownSource: op.op == "foreignJoin" ? unknown[0] : unknown.contains(true))
        default: return Lineage(isRekeyed: isRekeyed, hasUnknownSource: hasUnknownSource)
        }
    }
}
