internal import Bytes
public import Model
public import Wire
internal import WireMessages

/// The few admin operations that internal topics need. They take callbacks, because the simulator cannot run `Admin`,
/// which uses Swift concurrency. They retry connection failures, but not error responses.
extension ClientDriver {
    public typealias Completion<Value> = (Result<Value, ClientError>) -> Void

    /// Sends a request and decodes its response.
    public func request<Request: RequestMessage>(
        _ request: Request, to destination: RequestDestination = .any,
        versions: ClosedRange<Int16> = Request.validVersions, within limit: Duration,
        then: @escaping Completion<Request.Response>
    ) {
        let outgoing = OutgoingRequest(request, versions: versions, responseTimeout: limit)
        call(outgoing, to: destination, within: limit) { result in
            then(
                result.flatMap { response in
                    Result { () throws(DecodeError) in
                        var reader = ByteReader(response.body)
                        return try Request.Response(from: &reader, version: response.version)
                    }.mapError { .malformedResponse(api: "\(Request.apiKey)", $0) }
                })
        }
    }

    /// The timeout of one admin request.
    private static let adminTimeout = Duration.seconds(5)

    /// Returns the leader of each partition of a topic, in the order of the partitions.
    public func leaders(of topic: Identifier, then: @escaping Completion<[BrokerID]>) {
        var entry = MetadataRequest.MetadataRequestTopic()
        entry.name = topic
        var metadata = MetadataRequest()
        metadata.topics = [entry]
        metadata.allowAutoTopicCreation = false
        request(metadata, versions: 4...13, within: Self.adminTimeout) { result in
            then(
                result.flatMap { response in
                    guard let found = response.topics.first, found.errorCode == .none,
                        !found.partitions.isEmpty
                    else {
                        let code = response.topics.first?.errorCode ?? .none
                        return .failure(
                            .rejected(code == .none ? .leaderNotAvailable : code, message: nil))
                    }
                    let sorted = found.partitions.sorted { $0.partitionIndex < $1.partitionIndex }
                    return .success(sorted.map { BrokerID($0.leaderID) })
                })
        }
    }

    /// Returns the high watermark of each partition of a topic. It includes the records of open transactions.
    public func endOffsets(
        of topic: Identifier, then: @escaping Completion<[TopicPartition: Offset]>
    ) {
        leaders(of: topic) { [self] result in
            guard case .success(let leaders) = result else { return then(result.map { _ in [:] }) }
            guard !leaders.contains(.none) else {
                return then(.failure(.rejected(.leaderNotAvailable, message: nil)))
            }
            var (ends, pending) = ([TopicPartition: Offset](), Set(leaders).count)
            var failure = ClientError.rejected(.notLeaderOrFollower, message: nil)
            for leader in Set(leaders).sorted() {
                let list = Self.endOffsetsRequest(
                    topic, leaders.indices.filter { leaders[$0] == leader })
                request(list, to: .node(leader), within: Self.adminTimeout) { result in
                    if case .failure(let error) = result { failure = error }
                    for found in result.value?.topics.first?.partitions ?? [] {
                        if found.errorCode == .none {
                            ends[TopicPartition(topic, found.partitionIndex)] = Offset(found.offset)
                        } else {
                            failure = .rejected(found.errorCode, message: nil)
                        }
                    }
                    pending -= 1
                    if pending == 0 {
                        then(ends.count == leaders.count ? .success(ends) : .failure(failure))
                    }
                }
            }
        }
    }

    private static func endOffsetsRequest(_ name: Identifier, _ partitions: [Int])
        -> ListOffsetsRequest
    {
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        topic.name = name
        topic.partitions = partitions.map { index in
            var partition = ListOffsetsRequest.ListOffsetsPartition()
            (partition.partitionIndex, partition.timestamp) = (Int32(index), -1)
            return partition
        }
        var request = ListOffsetsRequest()
        (request.replicaID, request.topics) = (-1, [topic])
        request.timeoutMs = Int32(adminTimeout.inMilliseconds)
        return request
    }

    /// Creates a compacted topic. It is not an error if the topic exists.
    public func createTopic(_ spec: InternalTopic, then: @escaping (ClientError?) -> Void) {
        var topic = CreateTopicsRequest.CreatableTopic()
        topic.name = spec.name
        (topic.numPartitions, topic.replicationFactor) = (
            spec.partitionCount, spec.replicationFactor
        )
        topic.configs = spec.creationSettings.map { name, value in
            var setting = CreateTopicsRequest.CreatableTopicConfig()
            (setting.name, setting.value) = (name, value)
            return setting
        }
        var create = CreateTopicsRequest()
        create.topics = [topic]
        request(create, within: .seconds(30)) { result in
            guard let found = result.value?.topics.first else { return then(result.error) }
            let exists = found.errorCode == .none || found.errorCode == .topicAlreadyExists
            then(exists ? nil : .rejected(found.errorCode, message: found.errorMessage))
        }
    }

    /// Returns a topic's `cleanup.policy`, or nil if the client is not authorized to read it.
    func cleanupPolicy(of topic: Identifier, then: @escaping Completion<String?>) {
        var resource = DescribeConfigsRequest.DescribeConfigsResource()
        (resource.resourceType, resource.resourceName) = (2, topic)
        resource.configurationKeys = ["cleanup.policy"]
        var describe = DescribeConfigsRequest()
        describe.resources = [resource]
        request(describe, within: Self.adminTimeout) { result in
            then(
                result.flatMap { response in
                    guard let found = response.results.first,
                        found.errorCode != .topicAuthorizationFailed
                    else { return .success(nil) }
                    return found.errorCode == .none
                        ? .success(found.configs.first { $0.name == "cleanup.policy" }?.value)
                        : .failure(.rejected(found.errorCode, message: found.errorMessage))
                })
        }
    }
}

extension Result {
    /// The value, or nil for a failure.
    package var value: Success? { if case .success(let value) = self { value } else { nil } }

    /// The error, or nil for a success.
    package var error: Failure? { if case .failure(let error) = self { error } else { nil } }
}

extension ClientError {
    /// True if the operation may succeed once the cluster has recovered.
    package var isTransient: Bool { if case .timedOut = self { true } else { isRetriable } }
}
