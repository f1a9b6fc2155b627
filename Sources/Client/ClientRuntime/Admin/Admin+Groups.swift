internal import Bytes
public import ClientCore
internal import InternalRecords
public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Lists the groups on all unfenced brokers, sorted by ID. If `states` or `types` is not empty, only groups with
    /// one of those states or types are listed. The filters use Kafka's names and are case-insensitive.
    public func listGroups(
        states: [String] = [], types: [String] = []
    ) async throws(ClientError) -> [GroupListing] {
        let nodes = try await describeCluster().nodes
        var found: [Identifier: GroupListing] = [:]
        for node in nodes where !node.isFenced {
            for group in try await groups(of: node.id, states, types) { found[group.id] = group }
        }
        return found.values.sorted { $0.id < $1.id }
    }

    /// Lists the groups that one broker coordinates.
    public func listGroups(on broker: BrokerID) async throws(ClientError) -> [GroupListing] {
        try await groups(of: broker, [], [])
    }

    private func groups(
        of node: BrokerID, _ states: [String], _ types: [String]
    ) async throws(ClientError) -> [GroupListing] {
        try await retrying("listing groups") { remaining throws(ClientError) -> [GroupListing] in
            var request = ListGroupsRequest()
            request.statesFilter = states
            request.typesFilter = types
            let minimumVersion: Int16 = !types.isEmpty ? 5 : !states.isEmpty ? 4 : 0
            let response = try await send(
                request, to: .node(node), versions: minimumVersion...5, within: remaining
            ).message
            try response.errorCode.check()
            return response.groups.map {
                GroupListing(
                    id: $0.groupID, protocolType: $0.protocolType, state: $0.groupState,
                    type: Self.groupTypeName($0.groupType))
            }
        }
    }

    /// Capitalizes a group type as Kafka's clients and tools do. Brokers return types in lower case.
    static func groupTypeName(_ reported: String) -> String {
        GroupListing.types.first { $0.lowercased() == reported.lowercased() } ?? reported
    }

    /// Describes a group. Tries ConsumerGroupDescribe (KIP-848) first and falls back to DescribeGroups for a classic
    /// group.
    ///
    /// - Parameter history: Whether to also request the group's recent rebalances.
    /// - Throws: `rejected(groupIdNotFound)` if the group does not exist.
    public func describeGroup(
        _ id: Identifier, history: Bool = false
    ) async throws(ClientError) -> GroupDescription {
        try await withCoordinator(of: id, "describing group \(id)") {
            node, remaining throws(ClientError) -> GroupDescription in
            var found = try await consumerGroups(
                [id], history: history, at: node, within: remaining)
            if found.isEmpty {
                found = try await classicGroups([id], history: history, at: node, within: remaining)
            }
            return try Self.onlyGroup(in: Array(found.values)).get()
        }
    }

    /// Describes KIP-848 groups. Omits a group of another type, and all groups if the broker does not support the API.
    func consumerGroups(
        _ ids: [Identifier], history: Bool, at node: NodeDescription, within remaining: Duration
    ) async throws(ClientError) -> [Identifier: Result<GroupDescription, ClientError>] {
        var request = ConsumerGroupDescribeRequest()
        request.groupIDs = ids
        request.includeHistory = history
        let response: ConsumerGroupDescribeResponse
        do {
            response = try await send(request, to: .node(node.id), within: remaining).message
        } catch .unsupportedVersion {
            return [:]
        }
        var found: [Identifier: Result<GroupDescription, ClientError>] = [:]
        for group in response.groups
        where group.errorCode != .groupIdNotFound && group.errorCode != .unsupportedVersion {
            found[group.groupID] = Result { () throws(ClientError) in
                try Self.description(of: group, at: node)
            }
        }
        return found
    }

    private static func description(
        of group: ConsumerGroupDescribeResponse.DescribedGroup, at node: NodeDescription
    ) throws(ClientError) -> GroupDescription {
        try group.errorCode.check(group.errorMessage)
        func partitions(
            _ assignment: ConsumerGroupDescribeResponse.Assignment
        ) -> [TopicPartition] {
            assignment.topicPartitions.flatMap { topic in
                topic.partitions.map { TopicPartition(topic.topicName, $0) }
            }.sorted()
        }
        let members = group.members.map { member in
            GroupDescription.Member(
                id: member.memberID, instanceID: member.instanceID, clientID: member.clientID,
                host: member.clientHost, assignment: partitions(member.assignment),
                epoch: member.memberEpoch, target: partitions(member.targetAssignment),
                isUpgraded: member.memberType < 0 ? nil : member.memberType == 1)
        }
        return try GroupDescription(
            id: group.groupID, isClassic: false, state: group.groupState,
            assignor: group.assignorName,
            epoch: group.groupEpoch, targetEpoch: group.assignmentEpoch,
            members: members.sorted { $0.id < $1.id }, coordinator: node
        ).addingRebalances(in: group.encodedHistory)
    }

    /// Returns the entry of a response to a request for a single group. Throws if the response has no entry.
    static func onlyGroup<Group>(in groups: [Group]) throws(ClientError) -> Group {
        guard let group = groups.first else {
            throw .rejected(.unknownServerError, message: "The response contains no group.")
        }
        return group
    }

    func classicGroups(
        _ ids: [Identifier], history: Bool, at node: NodeDescription, within remaining: Duration
    ) async throws(ClientError) -> [Identifier: Result<GroupDescription, ClientError>] {
        var request = DescribeGroupsRequest()
        request.groups = ids
        request.includeHistory = history
        let response = try await send(request, to: .node(node.id), within: remaining).message
        return response.groups.reduce(into: [:]) { found, group in
            found[group.groupID] = Result { () throws(ClientError) in
                try Self.description(of: group, at: node)
            }
        }
    }

    private static func description(
        of group: DescribeGroupsResponse.DescribedGroup, at node: NodeDescription
    ) throws(ClientError) -> GroupDescription {
        try group.errorCode.check(group.errorMessage)
        // Before version 6, brokers report a nonexistent group as `Dead`.
        if group.groupState == "Dead", group.members.isEmpty {
            throw .rejected(.groupIdNotFound, message: nil)
        }
        let members = group.members.map { member in
            GroupDescription.Member(
                id: member.memberID, instanceID: member.groupInstanceID, clientID: member.clientID,
                host: member.clientHost, assignment: Self.assignment(member.memberAssignment),
                epoch: nil, target: nil, isUpgraded: nil)
        }
        return try GroupDescription(
            id: group.groupID, isClassic: true, state: group.groupState,
            assignor: group.protocolData.text,
            epoch: nil, targetEpoch: nil, members: members.sorted { $0.id < $1.id },
            coordinator: node
        ).addingRebalances(in: group.encodedHistory)
    }

    /// Decodes a classic group member's assignment. Returns nil if the bytes are not a consumer protocol assignment.
    private static func assignment(_ bytes: SharedBytes) -> [TopicPartition]? {
        do { return try ConsumerProtocol.partitions(bytes) } catch { return nil }
    }

    /// Deletes empty groups. Returns a result for each group.
    public func deleteGroups(
        _ ids: [Identifier]
    ) async -> [(id: Identifier, failure: ClientError?)] {
        let deleted = await sendToCoordinators(of: ids, isRepeatable: false, delete)
        var results: [(id: Identifier, failure: ClientError?)] = []
        for id in ids {
            do {
                if deleted[id] == nil {
                    try await withCoordinator(of: id, "deleting group \(id)") {
                        node, remaining throws(ClientError) -> Void in
                        try await delete([id], at: node, within: remaining)[id]?.get()
                    }
                }
                results.append((id, nil))
            } catch {
                results.append((id, error))
            }
        }
        return results
    }

    private func delete(
        _ ids: [Identifier], at node: NodeDescription, within remaining: Duration
    ) async throws(ClientError) -> [Identifier: Result<Void, ClientError>] {
        let request = DeleteGroupsRequest(groupsNames: ids)
        let response = try await send(request, to: .node(node.id), within: remaining).message
        return response.results.reduce(into: [:]) {
            $0[$1.groupID] = $1.errorCode.result((), message: $1.errorMessage)
        }
    }

    /// Removes members from a classic group. Returns a result for each member, in input order.
    public func removeMembers(
        _ members: [MemberToRemove], from id: Identifier, reason: String
    ) async throws(ClientError) -> [(member: MemberToRemove, failure: ClientError?)] {
        var request = LeaveGroupRequest()
        request.groupID = id
        request.members = members.map { member in
            var identity = LeaveGroupRequest.MemberIdentity()
            switch member {
            case .memberID(let id): identity.memberID = id
            case .instanceID(let id): identity.groupInstanceID = id
            }
            identity.reason = reason
            return identity
        }
        let preparedRequest = request
        let response = try await withCoordinator(of: id, "removing members of \(id)") {
            node, remaining throws(ClientError) -> LeaveGroupResponse in
            let response = try await send(
                preparedRequest, to: .node(node.id), versions: 3...5, within: remaining
            )
            .message
            try response.errorCode.check()
            return response
        }
        return zip(members, response.members).map { member, result in
            (member, result.errorCode == .none ? nil : .rejected(result.errorCode, message: nil))
        }
    }
}

extension GroupDescription {
    /// Returns the description with the rebalances in the encoded `GroupHistory` of a describe response.
    fileprivate func addingRebalances(
        in encoded: SharedBytes?
    ) throws(ClientError) -> GroupDescription {
        let history: GroupHistory?
        do { history = try encoded.map(GroupHistory.init(encoded:)) } catch {
            throw .rejected(.unknownServerError, message: "Malformed rebalance history: \(error)")
        }
        var group = self
        group.history = (history?.rebalances ?? []).map { reported in
            GroupRebalance(
                startTime: Timestamp(reported.beganMs), duration: .milliseconds(reported.tookMs),
                cause: reported.cause, member: reported.memberID,
                waitedFor: reported.waitedForMemberID,
                hasTimedOut: reported.hasTimedOut, generation: reported.generation,
                memberCount: Int(reported.members))
        }
        group.currentRebalance = history?.current.map { reported in
            CurrentGroupRebalance(
                cause: reported.cause, member: reported.memberID,
                elapsed: .milliseconds(reported.elapsedMs),
                remaining: reported.remainingMs < 0 ? nil : .milliseconds(reported.remainingMs),
                awaitedMembers: reported.awaitedMemberIDs)
        }
        return group
    }
}

// MARK: - Coordinator lookup

extension Admin {

    /// Runs `body` against the coordinator of a group or transactional ID. Each retry looks up the coordinator again.
    func withCoordinator<R: Sendable>(
        of key: Identifier, kind: CoordinatorKeyType = .group, _ operation: String,
        _ body: (_ node: NodeDescription, _ remaining: Duration) async throws(ClientError) -> R
    ) async throws(ClientError) -> R {
        try await retrying(operation) { remaining throws(ClientError) -> R in
            let node = try await attempt {
                $0.findCoordinator(of: key, type: kind, within: remaining, then: $1)
            }
            return try await body(node, remaining)
        }
    }

}
