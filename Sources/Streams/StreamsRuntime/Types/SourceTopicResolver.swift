package import StreamsCore

/// The rules that select the source topics of a Streams application that subscribes with regular expressions
/// (docs/design/streams.md). This type performs no I/O.
///
/// The application sends its topology to the group coordinator. That topology cannot contain regular expressions, and
/// it cannot change while the group has members. The application therefore sends a fixed list of topic names, the
/// *declared* topics, which determine the number of tasks. If another topic matches a regular expression, the
/// application reads that topic too, provided that its partitions can be assigned to the existing tasks.
package struct SourceTopicResolver {
    /// Sorted topic names by sub-topology ID.
    package typealias Topics = [Int: [String]]

    private let plan: TopologyPlan
    private let partitionCounts: [String: Int]
    /// The topics that each sub-topology names, and the existing topics that match its patterns.
    package let matchingTopics: Topics

    /// Matches the patterns of `plan` with the cluster's topics, which are the keys of `partitionCounts`.
    package init(plan: TopologyPlan, partitionCounts: [String: Int]) throws {
        var taken = Set(
            plan.merged.inputTopics + plan.merged.changelogTopics.map(\.name)
                + (plan.global?.sourceTopics ?? []))
        var topics: Topics = [:]
        for part in plan.subtopologies {
            let matches = try part.topicsRead(among: Array(partitionCounts.keys))
                .filter { taken.insert($0).inserted }
            topics[part.id] = (part.inputTopics + matches).sorted()
        }
        self.plan = plan
        self.partitionCounts = partitionCounts
        matchingTopics = topics
    }

    /// Returns the topics that a starting instance declares when it joins the group.
    ///
    /// The coordinator rejects a member that declares other topics than the group has, so the instance keeps the
    /// group's topics if they still match. If the group is empty and its tasks do not fit a new topic, the instance
    /// declares all matching topics instead.
    ///
    /// - Parameter groupTopics: The source topics of the group's topology, which is empty for a new group.
    package func declaredTopics(groupTopics: Topics, groupHasMembers: Bool) throws -> Topics {
        var kept: Topics = [:]
        for part in plan.subtopologies {
            let topics = Set(groupTopics[part.id] ?? []).union(part.inputTopics)
            guard !topics.isEmpty, topics.isSubset(of: matchingTopics[part.id] ?? []),
                groupTopics[part.id] != nil
            else { return matchingTopics }
            kept[part.id] = topics.sorted()
        }
        return try groupHasMembers || inputTopics(declared: kept).problems.isEmpty
            ? kept : matchingTopics
    }

    /// Returns the topics that the tasks read, and a message for each matching topic that the tasks cannot read.
    package func inputTopics(declared: Topics) throws -> (topics: Topics, problems: [String]) {
        var topics = declared
        var problems: [String] = []
        for part in plan.subtopologies {
            let known = declared[part.id] ?? []
            var inputs = known
            for topic in matchingTopics[part.id] ?? [] where !known.contains(topic) {
                if let problem = try partitioningProblem(of: topic, in: part, declared: known) {
                    problems.append(problem)
                } else {
                    inputs.append(topic)
                }
            }
            topics[part.id] = inputs.sorted()
        }
        return (topics, problems)
    }

    /// Returns the reason why the tasks of a sub-topology cannot read an undeclared topic, or nil if they can.
    private func partitioningProblem(of topic: String, in part: Subtopology, declared: [String])
        throws -> String?
    {
        let count = partitionCounts[topic] ?? 0
        let subject =
            "Topic \(topic) matches a source pattern but is not read, because it has \(count) partitions"
        for group in part.copartitionGroups
        where try group.contains(where: { try $0.contains(topic) }) {
            for other in declared where try group.contains(where: { try $0.contains(other) }) {
                guard let expected = partitionCounts[other], expected != count else { continue }
                return
                    "\(subject) and must be copartitioned with \(other). Create the topic with \(expected) partitions."
            }
        }
        let taskCount = declared.compactMap { partitionCounts[$0] }.max() ?? 0
        guard count > taskCount else { return nil }
        return
            "\(subject) and sub-topology \(part.id) has \(taskCount) tasks. Create the topic with at most "
            + "\(taskCount) partitions, or add partitions to one of the topics \(declared)."
    }
}
