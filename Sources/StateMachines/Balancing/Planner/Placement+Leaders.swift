/// The planning step that evens out the number of preferred leaders per broker. The step only reorders replica lists,
/// so it copies no data.
extension Placement {
    /// For each pair of brokers, the number of partitions that the first broker leads and the second could lead.
    private typealias HandoverCounts = [[Int]]

    /// Transfers leaderships from the brokers that have the most to brokers that have at least two fewer. If two
    /// brokers have no partition in common, each broker in a chain between them passes one leadership to the next. The
    /// result is as even as the given replicas allow, like a maximum flow that has no augmenting path left.
    mutating func evenOutLeaders(_ scope: Scope) {
        let isInScope = partitions.map { partition in
            scope == .all && partition.isBalanceable
                || partition.slots.contains { slots[$0].isMoved }
        }
        var handovers = Array(
            repeating: Array(repeating: 0, count: brokers.count), count: brokers.count)
        for partition in partitions.indices where isInScope[partition] {
            count(partition, times: 1, in: &handovers)
        }
        var sources = Array(brokers.indices)
        while let source = sources.max(by: { brokers[$0].leaders < brokers[$1].leaders }) {
            let chain = shortestChain(from: source, handovers)
            if chain.isEmpty { sources.removeAll { $0 == source } }
            // The transfers start at the end of the chain, so that no transfer invalidates a later transfer.
            for (from, to) in zip(chain.dropFirst(), chain) {
                let slot = nextFollower(on: to, ledBy: from, among: isInScope)
                count(slots[slot].partition, times: -1, in: &handovers)
                promote(slot)
                count(slots[slot].partition, times: 1, in: &handovers)
            }
        }
    }

    private func count(_ partition: Int, times sign: Int, in handovers: inout HandoverCounts) {
        let leader = slots[partitions[partition].leader].broker
        for slot in partitions[partition].slots {
            let follower = slots[slot].broker
            guard follower != Self.vacant, follower != leader, brokers[follower].canLead else {
                continue
            }
            handovers[leader][follower] += sign
        }
    }

    /// Searches breadth-first for the nearest broker that has at least two leaderships fewer than `source`. Returns the
    /// chain from that broker back to `source`, or an empty array if there is none.
    private func shortestChain(from source: Int, _ handovers: HandoverCounts) -> [Int] {
        var parents = Array(repeating: Self.vacant, count: brokers.count)
        parents[source] = source
        var level = [source]
        while !level.isEmpty {
            var next: [Int] = []
            for from in level {
                for to in brokers.indices
                where parents[to] == Self.vacant && handovers[from][to] > 0 {
                    parents[to] = from
                    next.append(to)
                }
            }
            if let end = next.min(by: { brokers[$0].leaders < brokers[$1].leaders }),
                brokers[end].leaders + 2 <= brokers[source].leaders
            {
                return Array(sequence(first: end) { $0 == source ? nil : parents[$0] })
            }
            level = next
        }
        return []
    }

    /// Returns a slot on `broker` whose partition has `leader` as its preferred leader. Such a slot must exist.
    private mutating func nextFollower(on broker: Int, ledBy leader: Int, among isInScope: [Bool])
        -> Int
    {
        let count = brokers[broker].slots.count
        for step in 1...count {
            let position = (brokers[broker].cursor + step) % count
            let slot = brokers[broker].slots[position]
            let partition = slots[slot].partition
            guard isInScope[partition], slots[partitions[partition].leader].broker == leader else {
                continue
            }
            brokers[broker].cursor = position
            return slot
        }
        preconditionFailure("the handover counts must match the placement")
    }
}
