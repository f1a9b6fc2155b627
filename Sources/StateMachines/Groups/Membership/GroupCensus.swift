internal import Metadata
internal import Model

/// The states of a shard's groups of one type. The shard reports each change of a group, so that the periodic metrics
/// and checks do not visit all groups.
struct GroupCensus: Sendable {
    private var states: [Identifier: String] = [:]
    /// The number of groups in each state, by Kafka's name for the state.
    private(set) var counts: [String: Int] = [:]
    /// The groups whose members wait for an assignment.
    private(set) var assigning: Set<Identifier> = []

    /// Records the current state of a group. The state is nil if the group does not exist.
    mutating func update(_ group: Identifier, state: String?, isAssigning: Bool) {
        if isAssigning { assigning.insert(group) } else { assigning.remove(group) }
        let old = states[group]
        guard old != state else { return }
        states[group] = state
        if let old { counts[old] = counts[old].flatMap { $0 > 1 ? $0 - 1 : nil } }
        if let state { counts[state, default: 0] += 1 }
    }

    mutating func update(_ id: Identifier, to group: (some ModernGroup)?) {
        let isAssigning = group.map { $0.epoch > $0.targetEpoch && !$0.members.isEmpty }
        update(id, state: group?.state, isAssigning: isAssigning ?? false)
    }
}
