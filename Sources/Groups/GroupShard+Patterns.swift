internal import InternalRecords
internal import Metadata
public import Model

/// Subscriptions by pattern (KIP-848): the names are matched away from the loop, and what was found is stored.
extension GroupShard {
    /// Has the group's patterns matched, unless that goes on.
    mutating func resolve(_ group: Identifier, _ turn: inout Turn) {
        guard consumers.beginResolving(group) else { return }
        turn.resolve(group)
    }

    /// Patterns may stand for other topics though none has changed: who may see them has.
    public mutating func accessChanged(now: Instant, time: Timestamp) -> [GroupEffect] {
        handle(now, time) { shard, turn in shard.resolveAll(&turn) }
    }

    /// Has the patterns of all groups matched.
    mutating func resolveAll(_ turn: inout Turn) {
        for id in consumers.ids where consumers.groups[id]?.hasPatterns == true {
            resolve(id, &turn)
        }
    }

    /// The patterns of a group, when the household comes to match them, each with the addresses of who subscribes by
    /// it.
    public func patterns(of group: Identifier) -> [(pattern: Identifier, hosts: Set<Identifier>)] {
        var hosts: [Identifier: Set<Identifier>] = [:]
        for member in (consumers.groups[group]?.members ?? [:]).values {
            if let pattern = member.pattern {
                hosts[pattern, default: []].insert(member.client.host)
            }
        }
        return hosts.sorted { $0.key < $1.key }.map { (pattern: $0.key, hosts: $0.value) }
    }

    /// Whether a group subscribes to a pattern already.
    public func knows(_ pattern: Identifier, in group: Identifier) -> Bool {
        consumers.groups[group]?.patterns[pattern] != nil
    }

    /// Patterns were matched with the names of the topics at an offset of the metadata. One that could not be is not
    /// among them, and stands for what it stood for.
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
                // Others may subscribe to the same topics already.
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
