public import ClientCore
public import Model
internal import Wire
internal import WireMessages

/// Operations on many groups, which send one request to each coordinator for up to `groupsPerRequest` groups.
///
/// These methods make one attempt, and return only the groups for which the attempt has succeeded. For each missing
/// group, the caller uses the method for a single group, which retries the request and throws its error.
extension Admin {
    /// The largest number of groups in one request. A response has all offsets or all members of each group.
    public static let groupsPerRequest = 100
    /// The time limit of each request. A failed coordinator delays the requests for single groups by this time.
    private static let batchTimeout = Duration.seconds(5)

    /// Describes consumer groups of both protocols.
    public func describeGroups(
        _ ids: [Identifier], history: Bool = false
    ) async -> [Identifier: GroupDescription] {
        await sendToCoordinators(of: ids) { ids, node, limit throws(ClientError) in
            var found = try await consumerGroups(ids, history: history, at: node, within: limit)
            let others = ids.filter { found[$0] == nil }
            guard !others.isEmpty else { return found }
            found.merge(try await classicGroups(others, history: history, at: node, within: limit))
            { $1 }
            return found
        }
    }

    /// Returns the committed offsets of groups for all their partitions.
    public func listOffsets(
        ofGroups ids: [Identifier]
    ) async -> [Identifier: [TopicPartition: CommittedOffset]] {
        await sendToCoordinators(of: ids) { ids, node, limit throws(ClientError) in
            let request = OffsetFetchRequest(groups: ids.map { .init(groupID: $0, topics: nil) })
            let response = try await send(
                request, to: .node(node.id), versions: 8...9, within: limit)
            return response.message.groups.reduce(into: [:]) {
                $0[$1.groupID] = $1.firstErrorCode.result(CommittedOffset.byPartition($1))
            }
        }
    }

    /// Looks up the coordinators of the groups, and calls `operation` with the groups of each coordinator. Returns the
    /// successful results. For a single group, this method sends nothing, because a batch would save no request.
    ///
    /// - Parameter isRepeatable: False if a repetition would fail after an attempt that has taken effect. The attempt
    ///   then has the whole time limit of an operation.
    func sendToCoordinators<Value>(
        of ids: [Identifier], isRepeatable: Bool = true,
        _ operation: (_ ids: [Identifier], _ coordinator: NodeDescription, _ limit: Duration)
            async throws(ClientError) -> [Identifier: Result<Value, ClientError>]
    ) async -> [Identifier: Value] {
        guard ids.count > 1 else { return [:] }
        let limit = min(configuration.operationTimeout, Self.batchTimeout)
        var values: [Identifier: Value] = [:]
        do throws(ClientError) {
            for start in stride(from: 0, to: ids.count, by: Self.groupsPerRequest) {
                let batch = Array(ids[start...].prefix(Self.groupsPerRequest))
                for (node, ids) in try await groupedByCoordinator(batch, within: limit) {
                    let results = try await operation(
                        ids, node, isRepeatable ? limit : configuration.operationTimeout)
                    values.merge(results.compactMapValues(\.value)) { $1 }
                }
            }
        } catch {
            // The requests for the single remaining groups report this error if it persists.
            return values
        }
        return values
    }

    /// Returns the groups of each coordinator, in the order of the broker IDs. Omits a group without a coordinator.
    private func groupedByCoordinator(
        _ ids: [Identifier], within limit: Duration
    ) async throws(ClientError) -> [(NodeDescription, [Identifier])] {
        let request = FindCoordinatorRequest(coordinatorKeys: ids)
        let found = try await send(request, versions: 4...6, within: limit).message.coordinators
        return Dictionary(grouping: found.filter { $0.errorCode == .none }, by: \.nodeID)
            .sorted { $0.key < $1.key }
            .map { (NodeDescription($0.value[0]), $0.value.map(\.key)) }
    }
}
