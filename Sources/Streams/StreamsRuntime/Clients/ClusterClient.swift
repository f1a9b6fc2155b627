internal import Bytes
package import ClientRuntime
package import Model
internal import Wire
internal import WireMessages

/// The client for requests that neither produce nor fetch. Each method makes one attempt, and its caller retries.
package final class ClusterClient {
    package typealias Completion<Value> = (Result<Value, ClientError>) -> Void
    /// The leader and the leader epoch of each partition of a topic.
    package typealias Leaders = [(node: BrokerID, epoch: Int32)]

    /// The ID of a topic, which is zero if the broker did not send it, and the leaders of its partitions.
    typealias Topic = (id: UUID, leaders: Leaders)

    struct Reply<Response> {
        let response: Response
        let version: Int16
        /// True if the broker may also have processed an earlier copy of the request.
        let isRetry: Bool
    }

    /// The timeout of a request's first attempt. It is short, because the destination broker may have failed.
    private static let initialTimeout = Duration.seconds(3)

    private let driver: ClientDriver
    let groupID: Identifier
    private let timeoutMax: Duration
    private var consecutiveTimeouts = 0
    private var coordinator: BrokerID?

    package init(_ configuration: ClientConfiguration, groupID: String, runtime: ClientRuntime) {
        driver = ClientDriver(configuration, runtime: runtime)
        self.groupID = Identifier(groupID)
        timeoutMax = configuration.requestTimeout
    }

    func close() { driver.close() }

    private func call<Response: ResponseMessage>(
        _ request: OutgoingRequest, to destination: RequestDestination,
        then: @escaping Completion<Reply<Response>>
    ) {
        let timeout = Self.initialTimeout.doubled(consecutiveTimeouts, upTo: timeoutMax)
        driver.call(request, to: destination, within: timeout) { [weak self] result in
            switch result {
            case .failure(let error):
                if let self, error.isTransient {
                    consecutiveTimeouts = min(consecutiveTimeouts + 1, 8)
                }
                then(.failure(error))
            case .success(let reply):
                self?.consecutiveTimeouts = 0
                var reader = ByteReader(reply.body)
                do throws(DecodeError) {
                    let response = try Response(from: &reader, version: reply.version)
                    then(
                        .success(
                            Reply(
                                response: response, version: reply.version, isRetry: reply.isRetry))
                    )
                } catch {
                    then(.failure(.malformedResponse(api: "\(request.apiKey)", error)))
                }
            }
        }
    }

    // MARK: Group coordinator

    /// Sends a request to the group coordinator. `errorCode` extracts the response's error code, which shows whether
    /// the coordinator has moved.
    func callCoordinator<Response: ResponseMessage>(
        _ request: OutgoingRequest, errorCode: @escaping (Response) -> ErrorCode,
        then: @escaping Completion<Reply<Response>>
    ) {
        withCoordinator { [weak self] found in
            guard let self, case .success(let node) = found else {
                return then(.failure(found.failure ?? .closed))
            }
            call(request, to: .node(node)) {
                [weak self] (result: Result<Reply<Response>, ClientError>) in
                var code = ErrorCode.coordinatorNotAvailable
                if case .success(let reply) = result { code = errorCode(reply.response) }
                if code == .notCoordinator || code == .coordinatorNotAvailable {
                    self?.coordinator = nil
                }
                then(result)
            }
        }
    }

    private func withCoordinator(_ then: @escaping Completion<BrokerID>) {
        if let coordinator { return then(.success(coordinator)) }
        var request = FindCoordinatorRequest()
        request.coordinatorKeys = [groupID]
        send(OutgoingRequest(request, versions: 4...6), to: .any, then: then) {
            [weak self] (response: FindCoordinatorResponse) throws(ClientError) in
            let found = response.coordinators.first
            guard let found, found.errorCode == .none else {
                throw .rejected(
                    found?.errorCode ?? .unknownServerError, message: found?.errorMessage)
            }
            self?.coordinator = BrokerID(found.nodeID)
            return BrokerID(found.nodeID)
        }
    }

    /// Fetches the group's offsets. It fails with UNSTABLE_OFFSET_COMMIT while a transaction has pending offsets.
    package func fetchCommittedOffsets(
        of partitions: [TopicPartition],
        then: @escaping Completion<[TopicPartition: CommittedOffset]>
    ) {
        var group = OffsetFetchRequest.OffsetFetchRequestGroup()
        group.groupID = groupID
        group.topics = OffsetFetchRequest.topics(of: partitions)
        var request = OffsetFetchRequest()
        request.groups = [group]
        request.requireStable = true
        func errorCode(_ response: OffsetFetchResponse) -> ErrorCode {
            guard let group = response.groups.first else { return .unknownServerError }
            let codes = [group.errorCode] + group.topics.flatMap(\.partitions).map(\.errorCode)
            return codes.first { $0 != .none } ?? .none
        }
        callCoordinator(OutgoingRequest(request, versions: 8...9), errorCode: errorCode) { result in
            then(
                result.map(\.response).flatMap { response in
                    guard errorCode(response) == .none, let group = response.groups.first else {
                        return .failure(.rejected(errorCode(response), message: nil))
                    }
                    return .success(CommittedOffset.byPartition(group))
                })
        }
    }

    func commit(
        _ offsets: [TopicPartition: CommittedOffset], as member: ConsumerGroupMetadata,
        then: @escaping (ClientError?) -> Void
    ) {
        var request = OffsetCommitRequest()
        request.groupID = groupID
        request.memberID = member.memberID
        request.generationIDOrMemberEpoch = member.epoch
        request.topics = OffsetCommitRequest.topics(of: offsets)
        func errorCode(_ response: OffsetCommitResponse) -> ErrorCode {
            response.topics.flatMap(\.partitions).map(\.errorCode).first { $0 != .none } ?? .none
        }
        callCoordinator(OutgoingRequest(request, versions: 9...9), errorCode: errorCode) { result in
            guard case .success(let response) = result.map(\.response) else {
                return then(result.failure)
            }
            then(errorCode(response) == .none ? nil : .rejected(errorCode(response), message: nil))
        }
    }

    // MARK: Topics and partitions

    /// Fetches the leaders of these topics, or of all non-internal topics if `topics` is nil. Missing topics are
    /// omitted.
    package func fetchLeaders(
        of topics: [String]?, creatingTopics: Bool = false,
        then: @escaping Completion<[String: Leaders]>
    ) {
        fetchTopics(topics, creatingTopics: creatingTopics) {
            then($0.map { $0.mapValues(\.leaders) })
        }
    }

    /// Fetches the IDs and leaders of these topics, or of all non-internal topics if `topics` is nil. Missing topics
    /// are omitted.
    func fetchTopics(
        _ topics: [String]?, creatingTopics: Bool = false,
        then: @escaping Completion<[String: Topic]>
    ) {
        var request = MetadataRequest()
        request.allowAutoTopicCreation = creatingTopics
        request.topics = topics?.map { name in
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = Identifier(name)
            return topic
        }
        let outgoing = OutgoingRequest(
            request, versions: 7...MetadataRequest.validVersions.upperBound)
        send(outgoing, to: .any, then: then) { (response: MetadataResponse) throws(ClientError) in
            var found: [String: Topic] = [:]
            for topic in response.topics {
                guard let name = topic.name?.text, topics != nil || !topic.isInternal else {
                    continue
                }
                if topic.errorCode != .none, topic.errorCode.retryPolicy == .fail {
                    throw .rejected(
                        topic.errorCode, message: "Topic \(name): \(topic.errorCode.name).")
                }
                guard !topic.partitions.isEmpty else { continue }
                let leaders: Leaders = topic.partitions.sorted {
                    $0.partitionIndex < $1.partitionIndex
                }
                .map { (BrokerID($0.leaderID), $0.leaderEpoch) }
                found[name] = (topic.topicID, leaders)
            }
            return found
        }
    }

    /// Fetches the high watermarks, which include the records of open transactions. Partitions whose leader is not
    /// available are omitted.
    package func fetchEndOffsets(
        of partitions: [TopicPartition], then: @escaping Completion<[TopicPartition: Int64]>
    ) {
        sendToLeaders(of: partitions, then: then) { [self] node, led, done in
            var request = ListOffsetsRequest()
            request.replicaID = -1
            request.isolationLevel = IsolationLevel.readUncommitted.rawValue
            request.timeoutMs = Int32(clamping: timeoutMax.inMilliseconds)
            request.topics = led.map { topic, partitions in
                .init(
                    name: topic,
                    partitions: partitions.map {
                        .init(
                            partitionIndex: $0.number, currentLeaderEpoch: $0.epoch, timestamp: -1)
                    })
            }
            send(OutgoingRequest(request, versions: 5...9), to: .node(node), then: done) {
                (response: ListOffsetsResponse) throws(ClientError) in
                try Self.offsets(
                    response.topics.flatMap { topic in
                        topic.partitions.map {
                            (TopicPartition(topic.name, $0.partitionIndex), $0.errorCode, $0.offset)
                        }
                    })
            }
        }
    }

    /// Deletes the records below the given offsets, and returns the new start offsets.
    func deleteRecords(
        before offsets: [TopicPartition: Int64], then: @escaping Completion<[TopicPartition: Int64]>
    ) {
        sendToLeaders(of: Array(offsets.keys), then: then) { [self] node, led, done in
            var request = DeleteRecordsRequest()
            request.timeoutMs = 1000
            request.topics = led.map { topic, partitions in
                .init(
                    name: topic,
                    partitions: partitions.map {
                        .init(
                            partitionIndex: $0.number,
                            offset: offsets[TopicPartition(topic, $0.number)] ?? 0)
                    })
            }
            send(OutgoingRequest(request), to: .node(node), then: done) {
                (response: DeleteRecordsResponse) throws(ClientError) in
                try Self.offsets(
                    response.topics.flatMap { topic in
                        topic.partitions.map {
                            (
                                TopicPartition(topic.name, $0.partitionIndex), $0.errorCode,
                                $0.lowWatermark
                            )
                        }
                    })
            }
        }
    }

    private typealias LedPartitions = [(
        topic: Identifier, partitions: [(number: Int32, epoch: Int32)]
    )]

    /// Calls `sendOne` for each partition leader and merges the results. A retriable error only omits partitions.
    private func sendToLeaders(
        of partitions: [TopicPartition], then: @escaping Completion<[TopicPartition: Int64]>,
        sendOne:
            @escaping (BrokerID, LedPartitions, @escaping Completion<[TopicPartition: Int64]>) ->
            Void
    ) {
        fetchLeaders(of: Set(partitions.map(\.topic.text)).sorted()) { result in
            guard case .success(let leaders) = result else { return then(result.map { _ in [:] }) }
            var byNode: [BrokerID: LedPartitions] = [:]
            for partition in partitions.sorted() {
                guard
                    let leader = leaders[partition.topic.text]?.dropFirst(Int(partition.partition))
                        .first,
                    leader.node != .none
                else { continue }
                var led = byNode.removeValue(forKey: leader.node) ?? []
                if led.last?.topic != partition.topic { led.append((partition.topic, [])) }
                led[led.count - 1].partitions.append((partition.partition, leader.epoch))
                byNode[leader.node] = led
            }
            guard !byNode.isEmpty else { return then(.success([:])) }
            var merged = Result<[TopicPartition: Int64], ClientError>.success([:])
            var remaining = byNode.count
            for (node, led) in byNode.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
                sendOne(node, led) { part in
                    if part.failure?.isTransient != true {
                        merged = merged.flatMap { all in part.map { all.merging($0) { $1 } } }
                    }
                    remaining -= 1
                    if remaining == 0 { then(merged) }
                }
            }
        }
    }

    private static func offsets(_ results: [(TopicPartition, ErrorCode, Int64)]) throws(ClientError)
        -> [TopicPartition: Int64]
    {
        var offsets: [TopicPartition: Int64] = [:]
        for (partition, code, offset) in results {
            if code == .none {
                if offset >= 0 { offsets[partition] = offset }
            } else if code.retryPolicy == .fail {
                throw .rejected(code, message: "\(partition): \(code.name).")
            }
        }
        return offsets
    }

    func send<Response: ResponseMessage, Value>(
        _ request: OutgoingRequest, to destination: RequestDestination,
        then: @escaping Completion<Value>,
        convert: @escaping (Response) throws(ClientError) -> Value
    ) {
        call(request, to: destination) { (result: Result<Reply<Response>, ClientError>) in
            then(Result { () throws(ClientError) in try convert(result.get().response) })
        }
    }
}

extension Result {
    var failure: Failure? {
        if case .failure(let error) = self { error } else { nil }
    }
}
