internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import ToolKit
internal import Wire
internal import WireMessages

/// The lag of a cluster's groups, as far as the reachable brokers report it. Share groups are not included.
struct GroupLags: Sendable {
    /// One group's committed offsets and lag.
    struct Group: Sendable {
        let id: Identifier
        let state: String
        let committed: [TopicPartition: Offset]
        /// The number of offsets between the committed offsets and the high watermarks.
        var lag: Int64 = 0
        /// The number of partitions whose high watermark is unknown, so that `lag` is a lower bound.
        var unknownPartitions = 0
    }

    /// The maximum number of groups whose offsets are fetched from one coordinator.
    static let groupsPerBrokerMax = 1_000
    /// The number of groups in one OffsetFetch request (KIP-709).
    private static let groupsPerRequest = 200
    /// The maximum number of retries after an error of a coordinator, and the delay before each retry.
    private static let retriesMax = 6
    private static let retryBackoff = Duration.milliseconds(500)

    /// The groups, sorted by descending lag.
    var groups: [Group] = []
    /// The errors that occurred when the tool requested the groups and their committed offsets.
    var failures: [String] = []
    /// The reasons why the tool has skipped groups: a limit was reached, or a broker was unreachable. Failed requests
    /// are listed separately, in `failures`.
    var omissions: [String] = []

    /// All reasons why groups may be missing from the result.
    var errors: [String] { failures + omissions }

    /// Fetches the committed offsets and high watermarks from all reachable brokers in parallel.
    static func fetch(_ snapshot: ClusterSnapshot, using probe: ClusterProbe) async -> GroupLags {
        let reachable = snapshot.unfencedBrokers.filter {
            snapshot.reachability[$0.id] == .reachable
        }
        var result = GroupLags()
        for part in await mapNodesConcurrently(reachable, { await loadedOffsets(at: $0, probe) }) {
            // While a coordinator moves, two brokers can list the same group.
            let known = Set(result.groups.map(\.id))
            result.groups += part.groups.filter { !known.contains($0.id) }
            result.failures += part.failures
            result.omissions += part.omissions
        }
        result.omissions += snapshot.unfencedBrokers.filter { !reachable.contains($0) }.map {
            "broker \($0.id.rawValue) was not reached"
        }
        let leaders = Dictionary(
            snapshot.partitions.map { topic, partition in
                (TopicPartition(topic.description.name, partition.partition), partition.leader)
            }, uniquingKeysWith: { $1 })
        let consumed = Set(result.groups.flatMap(\.committed.keys))
        let ends = await mapNodesConcurrently(reachable) { node in
            await highWatermarks(of: consumed.filter { leaders[$0] == node.id }, at: node, probe)
        }
        result.computeLags(Dictionary(ends.joined(), uniquingKeysWith: { $1 }))
        return result
    }

    /// Sets each group's lag and sorts the groups.
    mutating func computeLags(_ highWatermarks: [TopicPartition: Offset]) {
        for index in groups.indices {
            for (partition, committed) in groups[index].committed {
                guard let end = highWatermarks[partition] else {
                    groups[index].unknownPartitions += 1
                    continue
                }
                guard committed >= .zero, end > committed else { continue }
                let (sum, overflow) = groups[index].lag.addingReportingOverflow(end - committed)
                groups[index].lag = overflow ? .max : sum
            }
        }
        groups.sort { ($1.lag, $0.id) < ($0.lag, $1.id) }
    }

    /// Runs `body` for all nodes in parallel, and returns the results in the order of the node IDs.
    private static func mapNodesConcurrently<R: Sendable>(
        _ nodes: [NodeDescription], _ body: @escaping @Sendable (NodeDescription) async -> R
    ) async -> [R] {
        await withTaskGroup(of: (BrokerID, R).self) { group in
            for node in nodes {
                group.addTask {
                    let result = await body(node)
                    return (node.id, result)
                }
            }
            var results: [(BrokerID, R)] = []
            for await result in group { results.append(result) }
            return results.sorted { $0.0 < $1.0 }.map(\.1)
        }
    }

    /// Returns the committed offsets of the groups that the broker `node` coordinates. Retries for a short time if a
    /// group coordinator is still loading or has moved.
    private static func loadedOffsets(at node: NodeDescription, _ probe: ClusterProbe) async
        -> GroupLags
    {
        var result = await committedOffsets(at: node, probe)
        for _ in 0..<retriesMax {
            guard result.failures.contains(where: { $0.contains("COORDINATOR") }),
                await pause(for: retryBackoff)
            else { break }
            result = await committedOffsets(at: node, probe)
        }
        return result
    }

    private static func committedOffsets(
        at node: NodeDescription, _ probe: ClusterProbe
    ) async -> GroupLags {
        var result = GroupLags()
        let broker = "broker \(node.id.rawValue)"
        do throws(ClientError) {
            let listed = try await probe.request(to: node.address) { admin throws(ClientError) in
                try await admin.listGroups(on: node.id)
            }.get().filter { $0.type != "Share" }
            if listed.count > groupsPerBrokerMax {
                result.omissions.append("\(broker) has more than \(groupsPerBrokerMax) groups")
            }
            var remaining = listed.prefix(groupsPerBrokerMax)
            var errors: Set<String> = []
            while !remaining.isEmpty {
                let batch = remaining.prefix(groupsPerRequest)
                remaining = remaining.dropFirst(groupsPerRequest)
                let request = OffsetFetchRequest(
                    groups: batch.map { .init(groupID: $0.id, topics: nil) })
                let response = try await probe.request(to: node.address) {
                    admin throws(ClientError) in
                    try await admin.send(request, versions: 8...9).message
                }.get()
                let states = Dictionary(batch.map { ($0.id, $0.state) }) { $1 }
                for group in response.groups {
                    guard group.errorCode == .none else {
                        if errors.insert(group.errorCode.name).inserted {
                            result.failures.append("\(broker): \(group.errorCode.name)")
                        }
                        continue
                    }
                    result.groups.append(
                        Group(
                            id: group.groupID, state: states[group.groupID] ?? "",
                            committed: CommittedOffset.byPartition(group).mapValues(\.offset)))
                }
            }
        } catch {
            result.failures.append("\(broker): \(error.probeReason)")
        }
        return result
    }

    /// Returns the high watermarks that a leader reports. The caller counts the missing ones as unknown.
    private static func highWatermarks(
        of partitions: Set<TopicPartition>, at node: NodeDescription, _ probe: ClusterProbe
    ) async -> [(TopicPartition, Offset)] {
        let result = await probe.request(to: node.address) { admin throws(ClientError) in
            try await admin.listOffsets(partitions.sorted().map { ($0, .latest) })
        }
        guard case .success(let listed) = result else { return [] }
        return listed.compactMap { partition, result in
            guard case .success(let found) = result else { return nil }
            return (partition, found.offset)
        }
    }
}
