internal import InternalRecords
internal import Metadata
public import Model

/// Regex subscriptions (KIP-848). The driver matches topic names off the event loop, and the shard stores the result.
extension GroupShard {
    /// Requests resolution of the group's patterns. If one is in flight, another follows when it completes.
    mutating func resolve(_ group: Identifier, _ turn: inout Turn) {
        guard consumers.beginResolving(group) else { return }
        turn.resolve(group)
    }

    /// Resolves all patterns again after an ACL change, which can change the topics that subscribers may see.
    public mutating func accessChanged(now: Instant, time: Timestamp) -> [GroupEffect] {
        handle(now, time) { shard, turn in shard.resolveAll(&turn) }
    }

    /// Requests resolution of the patterns of all groups.
    mutating func resolveAll(_ turn: inout Turn) {
        for id in consumers.ids where consumers.groups[id]?.hasPatterns == true {
            resolve(id, &turn)
        }
    }

    /// Returns the patterns that the driver must resolve for a group, each with the hosts of its subscribers.
    public func patterns(of group: Identifier) -> [(pattern: Identifier, hosts: Set<Identifier>)] {
        var hosts: [Identifier: Set<Identifier>] = [:]
        for member in (consumers.groups[group]?.members ?? [:]).values {
            if let pattern = member.pattern {
                hosts[pattern, default: []].insert(member.client.host)
            }
        }
        return hosts.sorted { $0.key < $1.key }.map { (pattern: $0.key, hosts: $0.value) }
    }

    /// Returns true if the group already has a stored resolution of the pattern.
    public func knows(_ pattern: Identifier, in group: Identifier) -> Bool {
        consumers.groups[group]?.patterns[pattern] != nil
    }

    /// Stores the topics that a group's patterns matched at metadata offset `version`. A pattern that could not be
    /// resolved is absent from `found` and keeps its previous topics.
    public mutating func resolved(
        _ id: Identifier, _ found: [(pattern: Identifier, topics: [Identifier])], version: Int64,
        now: Instant, time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            let isStale = shard.consumers.endResolving(id)
            defer { if isStale { shard.resolve(id, &turn) } }
            guard let group = shard.consumers.groups[id] else { return }
            var draft = ConsumerDraft(group)
            let used = Set(shard.patterns(of: id).map(\.pattern))
            var hasChanged = false
            for (pattern, topics) in found where used.contains(pattern) {
                let topics = Set(topics)
                let before = group.patterns[pattern]?.topics
                guard before != topics else { continue }
                // A new pattern that matches no topic is stored without bumping the group epoch.
                hasChanged = hasChanged || before ?? [] != topics
                draft.add(
                    ConsumerRecords.pattern(
                        id, pattern,
                        ResolvedPattern(topics: topics, version: version, timestamp: turn.time)))
            }
            guard !draft.records.isEmpty else { return }
            if hasChanged {
                draft.bump(shard.image, &turn)
                shard.consumers.opened(id, .topicsChanged, "", turn)
            }
            turn.write(draft.records)
        }
    }
}
