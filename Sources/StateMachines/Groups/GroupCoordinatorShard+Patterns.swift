internal import InternalRecords
internal import Metadata
public import Model

/// Regex subscriptions (KIP-848). The driver matches topic names off the event loop, and the shard stores the result.
extension GroupCoordinatorShard {
    /// Asks the driver to resolve the group's regex subscriptions. If a resolution is in flight, another follows it.
    mutating func resolve(_ group: Identifier, _ context: inout GroupEventContext) {
        guard consumers.beginResolving(group) else { return }
        context.resolve(group)
    }

    /// Resolves all regex subscriptions again after an ACL change, which can change the topics that subscribers may
    /// see.
    public mutating func aclsChanged(now: Instant, time: Timestamp) -> [GroupEffect] {
        handle(now, time) { shard, context in shard.resolveAll(&context) }
    }

    /// Asks the driver to resolve the regex subscriptions of all groups.
    mutating func resolveAll(_ context: inout GroupEventContext) {
        for id in consumers.idsWithPatterns { resolve(id, &context) }
    }

    /// Returns a group's regex subscriptions that must be matched against topic names, each with the hosts of its
    /// subscribers.
    public func patterns(of group: Identifier) -> [(pattern: Identifier, hosts: Set<Identifier>)] {
        var hosts: [Identifier: Set<Identifier>] = [:]
        for member in (consumers.groups[group]?.members ?? [:]).values {
            if let pattern = member.pattern {
                hosts[pattern, default: []].insert(member.client.host)
            }
        }
        return hosts.sorted { $0.key < $1.key }.map { (pattern: $0.key, hosts: $0.value) }
    }

    /// Returns true if the group has already stored the topics that match the regex.
    public func hasResolved(_ pattern: Identifier, in group: Identifier) -> Bool {
        consumers.groups[group]?.patterns[pattern] != nil
    }

    /// Stores the topics that a group's patterns matched at metadata offset `version`. A pattern that could not be
    /// resolved is absent from `found` and keeps its previous topics.
    public mutating func applyResolvedRegexes(
        _ id: Identifier, _ found: [(pattern: Identifier, topics: [Identifier])], version: Int64,
        now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            let isStale = shard.consumers.endResolving(id)
            defer { if isStale { shard.resolve(id, &context) } }
            guard let group = shard.consumers.groups[id] else { return }
            var draft = ConsumerGroupDraft(group)
            let used = Set(shard.patterns(of: id).map(\.pattern))
            var hasChanged = false
            for (pattern, topics) in found where used.contains(pattern) {
                let topics = Set(topics)
                let before = group.patterns[pattern]?.topics
                guard before != topics else { continue }
                // A new pattern that matches no topic is stored without bumping the group epoch.
                hasChanged = hasChanged || before ?? [] != topics
                draft.add(
                    ConsumerGroupRecordFactory.regularExpressionRecord(
                        id, pattern,
                        ResolvedRegularExpression(
                            topics: topics, version: version, timestamp: context.time)))
            }
            guard !draft.records.isEmpty else { return }
            if hasChanged {
                draft.bumpEpochBetweenHeartbeats(shard.image, &context)
                shard.consumers.rebalanceStarted(id, .topicsChanged, "", context)
            }
            context.write(draft.records)
        }
    }
}
