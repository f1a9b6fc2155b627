/// The groups of input topics that must have the same partition count.
///
/// A Kafka broker rejects a member whose copartition groups differ from those of its streams group, even if only their
/// order differs. This type therefore produces the same lists as `InternalTopologyBuilder.copartitionGroups()` in Kafka
/// Streams, which keeps the groups and their topics in hash sets.
struct CopartitionGroups {
    /// One topic or one pattern.
    private typealias Input = SourceTopics

    private let groups: [[Input]]

    init(of topology: Topology, applicationID: String) {
        func input(_ topic: String) -> Input {
            .names([topology.qualifiedName(of: topic, applicationID: applicationID)])
        }
        let declared = topology.copartitionedSources.map { sources in
            JavaHashOrder.sorted(sources.uniqued()).flatMap { source -> [Input] in
                switch topology.nodes.first(where: { $0.name == source })?.sourceTopics {
                case .names(let topics): topics.map(input)
                case .pattern(let pattern): [.pattern(pattern)]
                case nil: []
                }
            }
        }
        groups = Self.merging(
            Self.combined(declared), thatShareAnyOf: Set(topology.internalTopics.keys.map(input)))
    }

    /// Returns the groups of the inputs that the sources among `nodes` read.
    func groups(readBy nodes: [NodeDefinition]) -> [[SourceTopics]] {
        let sources = nodes.compactMap(\.sourceTopics)
        let inputs = Set(sources + sources.flatMap(\.names).map { .names([$0]) })
        return groups.map { $0.filter(inputs.contains) }.filter { !$0.isEmpty }
    }

    /// Adds each declared group to the first earlier group that has one of its inputs. Two groups remain separate and
    /// overlap if a later declaration connects them.
    private static func combined(_ declared: [[Input]]) -> [[Input]] {
        var groups: [[Input]] = []
        var groupIndexes: [Input: Int] = [:]
        let declared = declared.map(inHashOrder)
        for inputs in declared {
            let index = inputs.compactMap { groupIndexes[$0] }.first ?? groups.count
            if index == groups.count { groups.append([]) }
            groups[index] += inputs
            for input in inputs { groupIndexes[input] = index }
        }
        let inputs = Array(declared.joined()).uniqued()
        let remaining = inputs.compactMap { groupIndexes[$0] }.uniqued()
        // The hash code of a Java set is the sum of the hash codes of its elements. Java 17 sizes a copy of a
        // collection for one additional element.
        return JavaHashOrder.sorted(
            remaining.map { inHashOrder(groups[$0]) }, sizedFor: inputs.count + 1
        ) { $0.map(hashCode).reduce(0, &+) }
    }

    /// Merges the groups that share a repartition topic, which Kafka Streams does not do. The broker sets the topic's
    /// partition count once for each group, so the count would match only the last group.
    private static func merging(_ groups: [[Input]], thatShareAnyOf repartitionTopics: Set<Input>)
        -> [[Input]]
    {
        groups.reduce(into: []) { merged, group in
            let shared = repartitionTopics.intersection(group)
            let overlapping = merged.filter { !shared.isDisjoint(with: $0) }
            merged.removeAll(where: overlapping.contains)
            merged.append((overlapping.joined() + group).uniqued())
        }
    }

    private static func inHashOrder(_ inputs: [Input]) -> [Input] {
        let distinct = inputs.uniqued()
        return JavaHashOrder.sorted(distinct, sizedFor: distinct.count, by: hashCode)
    }

    private static func hashCode(_ input: Input) -> UInt32 {
        JavaHashOrder.hashCode(input.pattern ?? input.names.joined())
    }
}

extension Array where Element: Hashable {
    /// Returns the first occurrence of each element.
    fileprivate func uniqued() -> [Element] {
        var seen: Set<Element> = []
        return filter { seen.insert($0).inserted }
    }
}
