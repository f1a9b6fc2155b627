internal import Model

/// The planning steps that move replicas to improve rack diversity and to even out replica counts and disk use.
extension Placement {
    /// The maximum number of replicas that the planner compares when it selects one move to even out replica counts.
    private static let candidatesMax = 16
    /// The maximum number of bytes that a plan copies to reduce the difference in two brokers' disk use by one byte.
    private static let copiedBytesPerGainMax: Int64 = 4

    /// Moves a replica to another rack if its current rack holds at least two more replicas of the same partition than
    /// the other rack. Returns the number of moves.
    mutating func spreadOverRacks() -> Int {
        guard openRacks.count > 1 else { return 0 }
        var moves = 0
        for partition in partitions.indices where partitions[partition].isBalanceable {
            while let slot = mostCrowdedSlot(of: partition) {
                let crowd = siblings(of: slot, in: brokers[slots[slot].broker].rack)
                guard openRacks.contains(where: { siblings(of: slot, in: $0) < crowd }),
                    let best = destination(for: slot), best.siblings < crowd
                else { break }
                assign(slot, to: best.broker)
                moves += 1
            }
        }
        return moves
    }

    /// Returns a replica from the rack that holds the most replicas of the partition, or nil if all replicas are in
    /// different racks.
    private func mostCrowdedSlot(of partition: Int) -> Int? {
        var best: (siblings: Int, replicas: Int, slot: Int)?
        for slot in partitions[partition].slots where slots[slot].broker != Self.vacant {
            let broker = slots[slot].broker
            let rank = (
                siblings(of: slot, in: brokers[broker].rack), brokers[broker].slots.count, slot
            )
            if rank.0 > 0, best.map({ $0 < rank }) ?? true { best = rank }
        }
        return best?.slot
    }

    /// Moves replicas until no replica can move to a broker that holds at least two replicas fewer than its current
    /// broker. Returns the number of moves.
    @discardableResult
    mutating func evenOutReplicas(_ scope: Scope) -> Int {
        equalize(gapMax: 1) { broker in
            Int64(broker.slots.count)
        } transfer: { placement, source, target in
            placement.moveReplica(from: source, to: target, scope)
        }
    }

    /// Exchanges large replicas for small replicas if the disk use of two brokers differs by more than the threshold.
    /// The exchanges continue until the difference is at most half the threshold, so that ordinary growth does not
    /// cause new moves soon. Returns the number of exchanges.
    mutating func evenOutDiskUse() -> Int {
        let open = brokers.filter(\.acceptsReplicas)
        let mean = open.reduce(0) { $0 + $1.bytes } / Int64(max(1, open.count))
        let relative = Int64(saturating: Double(mean) * Double(thresholdPercent) / 100)
        let tolerance = max(relative, goals.diskImbalanceMinBytes, 1)
        var exchanges = 0
        for gapMax in [tolerance, tolerance / 2] {
            exchanges += equalize(gapMax: gapMax, load: \.bytes) { placement, source, target in
                placement.exchangeReplicas(from: source, to: target, mean: mean)
            }
            if exchanges == 0 { break }
        }
        return exchanges
    }

    /// Transfers load from the most loaded brokers to the least loaded brokers, until `transfer` fails for every pair
    /// whose loads differ by more than `gapMax`. Each transfer must reduce the difference, so that the loop ends.
    private mutating func equalize(
        gapMax: Int64, load: (Broker) -> Int64, transfer: (inout Placement, Int, Int) -> Bool
    ) -> Int {
        let open = brokers.indices.filter { brokers[$0].acceptsReplicas }
        var loads = brokers.map(load)
        var total = 0
        while true {
            let before = total
            // For each source broker, the target brokers to which no transfer has failed in this pass.
            var targets = Array(repeating: open, count: brokers.count)
            var sources = open
            while let source = sources.max(by: { loads[$0] < loads[$1] }) {
                guard let target = targets[source].min(by: { loads[$0] < loads[$1] }),
                    loads[source] - loads[target] > gapMax
                else {
                    sources.removeAll { $0 == source }
                    continue
                }
                guard transfer(&self, source, target) else {
                    // If rack diversity forbids every move to the target's rack, the other brokers there are skipped.
                    let rack = brokers[target].rack
                    let isRackClosed = !brokers[source].slots.contains { canMove($0, toRack: rack) }
                    targets[source].removeAll {
                        $0 == target || isRackClosed && brokers[$0].rack == rack
                    }
                    continue
                }
                loads[source] = load(brokers[source])
                loads[target] = load(brokers[target])
                total += 1
            }
            if total == before { return total }
        }
    }

    /// Moves one replica from `source` to `target`, if any replica can move. The first choice is a replica that the
    /// plan already moves. The next criteria are whether `source` holds more replicas of the topic than `target`, and
    /// how well the replica's size and leadership even out the two brokers.
    private mutating func moveReplica(from source: Int, to target: Int, _ scope: Scope) -> Bool {
        guard scope == .all || brokers[source].movedCount > 0 else { return false }
        let count = brokers[source].slots.count
        let idealBytes =
            (brokers[source].bytes - brokers[target].bytes)
            / Int64(count - brokers[target].slots.count)
        let shedsLeader = brokers[source].leaders > brokers[target].leaders + 1
        var best: (rank: (Int, Int, Int64, Int), slot: Int)?
        var (candidates, position) = (0, brokers[source].cursor)
        for _ in 0..<count where candidates < Self.candidatesMax {
            position = position + 1 < count ? position + 1 : 0
            let slot = brokers[source].slots[position]
            let partition = partitions[slots[slot].partition]
            guard slots[slot].isMoved || scope == .all && partition.isBalanceable,
                canMove(slot, to: target), hasSpace(on: target, for: partition.bytes)
            else { continue }
            candidates += 1
            let surplus =
                replicaCount(ofTopic: partition.topic, on: source)
                - replicaCount(ofTopic: partition.topic, on: target)
            let rank = (
                slots[slot].isMoved ? 0 : 1, surplus > 0 ? 0 : 1, abs(partition.bytes - idealBytes),
                (partition.leader == slot) == shedsLeader ? 0 : 1
            )
            if best.map({ rank < $0.rank }) ?? true { best = (rank, slot) }
        }
        guard let best else { return false }
        brokers[source].cursor = position
        assign(best.slot, to: target)
        return true
    }

    /// Moves a large replica from `source` to `target`. To keep the replica counts even, the smallest replica of
    /// `target` moves to `source`, unless `source` has more replicas. Returns false if no exchange improves the balance
    /// enough to justify the bytes that it copies.
    private mutating func exchangeReplicas(from source: Int, to target: Int, mean: Int64) -> Bool {
        let gap = brokers[source].bytes - brokers[target].bytes
        let distanceToMean = min(brokers[source].bytes - mean, mean - brokers[target].bytes)
        let idealBytes = max(distanceToMean, gap / 4)
        var returned: Int?
        if brokers[source].slots.count <= brokers[target].slots.count {
            returned = bestSlot(on: target, movableTo: source) { $0 }
            guard returned != nil else { return false }
        }
        let returnedBytes = returned.map { partitions[slots[$0].partition].bytes } ?? 0
        let sent = bestSlot(on: source, movableTo: target) { bytes in
            let net = bytes - returnedBytes
            let gain = gap - abs(gap - 2 * net)
            guard gain > 0, gain >= (bytes + returnedBytes) / Self.copiedBytesPerGainMax,
                hasSpace(on: target, for: net)
            else { return nil }
            return abs(net - idealBytes)
        }
        guard let sent else { return false }
        assign(sent, to: target)
        if let returned { assign(returned, to: source) }
        return true
    }

    /// Returns the movable replica whose size has the lowest `cost`. A nil cost excludes a replica.
    private func bestSlot(on broker: Int, movableTo target: Int, cost: (Int64) -> Int64?) -> Int? {
        var best: (cost: Int64, slot: Int)?
        for slot in brokers[broker].slots {
            let partition = partitions[slots[slot].partition]
            guard partition.isBalanceable, !partition.isCoolingDown,
                let cost = cost(partition.bytes),
                cost < best?.cost ?? .max, canMove(slot, to: target)
            else { continue }
            best = (cost, slot)
        }
        return best?.slot
    }
}
