internal import ClientRuntime
internal import InvariantChecking
internal import Metadata
internal import Model
internal import SimulatedIO

/// The check that a `read_committed` consumer receives the same data regardless of which replica is the leader. Each
/// replica becomes the leader in turn, and a new consumer then reads every topic. The cluster must be healthy and idle.
struct LeaderRotation {
    /// The records that a consumer has read from one leader. For a compacted log, the list has only the latest record
    /// of each key.
    private struct View {
        let leader: BrokerID
        let records: [(offset: Offset, text: String)]
    }

    let cluster: SimulatedCluster
    let workloads: [Workload]

    func check() {
        let admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
        let partitions = workloads.flatMap(\.partitions)
        // Each partition's list of in-sync replicas ends with its current leader.
        var orders = partitions.map { cluster.checker.inSync($0) }
        var views: [TopicPartition: [View]] = [:]
        for round in 0..<orders.map(\.count).reduce(0, max) {
            if round > 0 {
                orders = orders.map { Array($0.dropFirst() + $0.prefix(1)) }
                guard elect(Array(zip(partitions, orders)), with: admin) else { return }
            }
            guard read(into: &views) else { return }
        }
        for workload in workloads {
            for partition in workload.partitions {
                compare(views[partition] ?? [], of: partition, workload)
            }
        }
    }

    /// Elects a new leader for each partition in `orders`. The new leader is the last broker in the partition's list.
    private func elect(_ orders: [(TopicPartition, [BrokerID])], with admin: SimulatedAdmin) -> Bool
    {
        for (partition, order) in orders { admin.assign(order.reversed(), to: partition) }
        return cluster.waitUntil("the next replicas lead") {
            guard admin.isIdle else { return false }
            if orders.allSatisfy({ cluster.checker.leadership(of: $0)?.node == $1.last }) {
                return true
            }
            admin.electPreferredLeaders()
            return false
        }
    }

    private func read(into views: inout [TopicPartition: [View]]) -> Bool {
        let readers = workloads.map { $0.makeReader(isolation: .readCommitted) }
        for reader in readers { reader.start() }
        defer { for reader in readers { reader.close() } }
        for (workload, reader) in zip(workloads, readers) {
            let hasReachedEnd = cluster.expect(
                .viewsDoNotDependOnTheLeader,
                "a read_committed consumer of \(workload.topic) stalls"
            ) { reader.hasReachedCommittedEnd(cluster.checker) }
            guard hasReachedEnd else { return false }
            // Save the records that the consumer has read, for a later comparison between the leaders.
            //
            // Do not save more records of a partition once an outdated leader has served reads. As in Apache Kafka,
            // such a leader may return deleted keys and aborted records (decision 0350).
            for partition in workload.partitions
            where !cluster.checker.hadOutdatedLeader(in: partition) {
                views[partition, default: []].append(
                    View(
                        leader: cluster.checker.leadership(of: partition)?.node ?? .none,
                        records: reader.currentRecords(of: partition)))
            }
        }
        return true
    }

    private func compare(_ views: [View], of partition: TopicPartition, _ workload: Workload) {
        // Compare only the records from the highest log start offset onward. Each replica applies retention
        // independently, so the replicas may start at different offsets. A replica that has missed a DeleteRecords
        // request is detected by a separate invariant, `deletedRecordsStayDeleted`.
        var start = Offset.zero
        if workload.history.allowsRetention {
            start =
                workload.isCompacted
                ? cluster.checker.highestStart(of: partition)
                : views.map { $0.records.first?.offset ?? Offset(.max) }.reduce(.zero, max)
        }
        let contents = views.map { view in
            Dictionary(view.records.filter { $0.offset >= start }.map { ($0, $1) }) { $1 }
        }
        for (view, content) in zip(views, contents).dropFirst() where content != contents[0] {
            let offsets = Set(content.keys).union(contents[0].keys)
            guard let offset = offsets.filter({ content[$0] != contents[0][$0] }).min() else {
                continue
            }
            return cluster.checker.report(
                .viewsDoNotDependOnTheLeader,
                "\(partition)@\(offset.rawValue): leader \(views[0].leader.rawValue) returns "
                    + "\(contents[0][offset]?.prefix(24) ?? "nothing"), and leader \(view.leader.rawValue) "
                    + "returns \(content[offset]?.prefix(24) ?? "nothing")")
        }
    }
}
