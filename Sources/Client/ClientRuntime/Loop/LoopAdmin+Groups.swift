public import ClientCore
public import Model
public import Wire
internal import WireMessages

/// The kind of key in a FindCoordinator request. Raw values are the values in the wire protocol.
public enum CoordinatorKeyType: Int8, Sendable {
    case group = 0
    case transaction = 1
}

extension LoopAdmin {
    /// Looks up the coordinator of a group or of a transactional ID.
    public func findCoordinator(
        of key: Identifier, type: CoordinatorKeyType = .group, within limit: Duration? = nil,
        then: @escaping Completion<NodeDescription>
    ) {
        let request = FindCoordinatorRequest(keyType: type.rawValue, coordinatorKeys: [key])
        send(request, versions: 4...6, within: limit) { result in
            then(
                result.flatMap { response in
                    guard let found = response.message.coordinators.first else {
                        return .failure(.rejected(.coordinatorNotAvailable, message: nil))
                    }
                    return found.errorCode.result(
                        NodeDescription(found), message: found.errorMessage)
                })
        }
    }

    /// Sends a request to a group's coordinator.
    ///
    /// - Parameters:
    ///   - limit: The time limit. If it is nil, the client reuses the coordinator of its previous request. A request
    ///     with a limit of its own always looks the coordinator up, so that it does not wait long for a failed broker.
    ///   - errorCode: Returns the error code of a response, which shows whether the coordinator has moved.
    public func sendToCoordinator<Request: RequestMessage>(
        of group: Identifier, _ request: Request,
        versions: ClosedRange<Int16> = Request.validVersions, within limit: Duration? = nil,
        errorCode: @escaping (Request.Response) -> ErrorCode,
        then: @escaping Completion<Response<Request.Response>>
    ) {
        let sendTo = { [self] (node: BrokerID) in
            send(request, to: .node(node), versions: versions, within: limit) {
                [weak self] result in
                let code = result.value.map { errorCode($0.message) } ?? .coordinatorNotAvailable
                let hasMoved = code == .notCoordinator || code == .coordinatorNotAvailable
                self?.coordinators[group] = hasMoved || limit != nil ? nil : node
                then(result)
            }
        }
        if limit == nil, let known = coordinators[group] { return sendTo(known) }
        findCoordinator(of: group, within: limit) { result in
            switch result {
            case .success(let node): sendTo(node.id)
            case .failure(let error): then(.failure(error))
            }
        }
    }

    /// Fetches a group's committed offsets of these partitions, or of all partitions if `partitions` is nil. Partitions
    /// without a committed offset are omitted.
    ///
    /// - Parameter requireStable: If true, the request fails with `UNSTABLE_OFFSET_COMMIT` while a transaction has
    ///   pending offsets.
    public func committedOffsets(
        of group: Identifier, partitions: [TopicPartition]?, requireStable: Bool,
        within limit: Duration? = nil, then: @escaping Completion<[TopicPartition: CommittedOffset]>
    ) {
        let request = OffsetFetchRequest(
            groups: [.init(groupID: group, topics: partitions.map(OffsetFetchRequest.topics(of:)))],
            requireStable: requireStable)
        func errorCode(_ response: OffsetFetchResponse) -> ErrorCode {
            response.groups.first?.firstErrorCode ?? .unknownServerError
        }
        sendToCoordinator(of: group, request, versions: 8...9, within: limit, errorCode: errorCode)
        {
            then(
                $0.map(\.message).flatMap {
                    errorCode($0).result($0.groups.first.map(CommittedOffset.byPartition) ?? [:])
                })
        }
    }

    /// Commits offsets for `member`. The result has the error of each partition, or nil if it was committed.
    public func commitOffsets(
        _ offsets: [TopicPartition: CommittedOffset], as member: ConsumerGroupMetadata,
        within limit: Duration? = nil,
        then: @escaping Completion<[(partition: TopicPartition, failure: ClientError?)]>
    ) {
        let request = OffsetCommitRequest(
            groupID: member.groupID, generationIDOrMemberEpoch: member.epoch,
            memberID: member.memberID, topics: OffsetCommitRequest.topics(of: offsets))
        func errorCode(_ response: OffsetCommitResponse) -> ErrorCode {
            response.topics.flatMap(\.partitions).map(\.errorCode).first { $0 != .none } ?? .none
        }
        sendToCoordinator(
            of: member.groupID, request, versions: 2...9, within: limit, errorCode: errorCode
        ) { result in
            then(
                result.map { response in
                    response.message.topics.flatMap { topic in
                        topic.partitions.map {
                            let partition = TopicPartition(topic.name, $0.partitionIndex)
                            return (partition: partition, failure: $0.errorCode.result(()).error)
                        }
                    }.sorted { $0.partition < $1.partition }
                })
        }
    }
}

extension NodeDescription {
    init(_ coordinator: FindCoordinatorResponse.Coordinator) {
        let address = ServerAddress(
            host: coordinator.host, port: UInt16(clamping: coordinator.port))
        self.init(id: BrokerID(coordinator.nodeID), address: address, rack: nil, isFenced: false)
    }
}

extension OffsetFetchResponse.OffsetFetchResponseGroup {
    /// The error code of the group, or else the first error code of a partition.
    var firstErrorCode: ErrorCode {
        let codes = [errorCode] + topics.flatMap(\.partitions).map(\.errorCode)
        return codes.first { $0 != .none } ?? .none
    }
}
