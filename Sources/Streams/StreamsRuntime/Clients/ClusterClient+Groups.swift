internal import ClientRuntime
internal import Model
internal import WireMessages

extension ClusterClient {
    /// Fetches the changelog and repartition topics of the topology that the group's members last sent. The result is
    /// nil if the cluster has no streams group with this ID.
    func fetchInternalTopics(then: @escaping Completion<[String]?>) {
        var request = StreamsGroupDescribeRequest()
        request.groupIDs = [groupID]
        func errorCode(_ response: StreamsGroupDescribeResponse) -> ErrorCode {
            response.groups.first?.errorCode ?? .unknownServerError
        }
        callCoordinator(OutgoingRequest(request), errorCode: errorCode) { result in
            then(
                result.map(\.response).flatMap { response in
                    let code = errorCode(response)
                    guard code == .none || code == .groupIdNotFound else {
                        return .failure(
                            .rejected(code, message: response.groups.first?.errorMessage))
                    }
                    let parts = code == .none ? response.groups.first?.topology?.subtopologies : nil
                    return .success(
                        parts?.flatMap { $0.stateChangelogTopics + $0.repartitionSourceTopics }.map(
                            \.name.text))
                })
        }
    }

    /// Fetches the IDs of all groups that the principal may describe, from every broker.
    func fetchGroupIDs(then: @escaping Completion<Set<String>>) {
        var request = MetadataRequest()
        request.topics = []
        let outgoing = OutgoingRequest(
            request, versions: 7...MetadataRequest.validVersions.upperBound)
        let next: Completion<[BrokerID]> = { [self] result in
            guard case .success(let brokers) = result else { return then(result.map { _ in [] }) }
            fetchGroupIDs(from: brokers[...], adding: [], then: then)
        }
        send(outgoing, to: .any, then: next) { (response: MetadataResponse) in
            response.brokers.map { BrokerID($0.nodeID) }
        }
    }

    private func fetchGroupIDs(
        from brokers: ArraySlice<BrokerID>, adding found: Set<String>,
        then: @escaping Completion<Set<String>>
    ) {
        guard let broker = brokers.first else { return then(.success(found)) }
        let next: Completion<Set<String>> = { [self] result in
            guard case .success(let all) = result else { return then(result) }
            fetchGroupIDs(from: brokers.dropFirst(), adding: all, then: then)
        }
        send(OutgoingRequest(ListGroupsRequest()), to: .node(broker), then: next) {
            (response: ListGroupsResponse) throws(ClientError) in
            guard response.errorCode == .none else {
                throw .rejected(response.errorCode, message: nil)
            }
            return found.union(response.groups.map(\.groupID.text))
        }
    }
}
