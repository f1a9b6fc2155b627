package import ClientRuntime
package import Model
internal import WireMessages

/// The source topics in the topology of a streams group, by sub-topology ID.
struct GroupSourceTopics {
    var sourceTopics: [Int: [String]] = [:]
    var hasMembers = false
}

/// The admin requests of a Streams application. Each method makes one attempt, and its caller retries.
extension LoopAdmin {
    /// Creates an admin client with a short timeout per attempt, so that it retries soon after a broker failover.
    package static func forStreams(_ client: ClientConfiguration, runtime: ClientRuntime)
        -> LoopAdmin
    {
        LoopAdmin(client, runtime: runtime, attemptTimeout: .seconds(3))
    }

    /// Describes the topics in `names`, or else all topics except Kafka's internal topics. Missing topics are omitted.
    package func fetchTopics(
        _ names: [String]?, createsMissingTopics: Bool = false,
        then: @escaping Completion<[String: TopicDescription]>
    ) {
        metadata(of: names?.map { Identifier($0) }, createsMissingTopics: createsMissingTopics) {
            result in
            then(
                result.flatMap { $0.topics.omittingTransientFailures() }.map { topics in
                    let found = topics.values.filter {
                        !$0.partitions.isEmpty && (names != nil || !$0.isInternal)
                    }
                    return Dictionary(found.map { ($0.name.text, $0) }) { $1 }
                })
        }
    }

    /// Fetches the high watermarks, which include the records of open transactions. Partitions whose leader is not
    /// available are omitted.
    package func fetchEndOffsets(
        of partitions: [TopicPartition], then: @escaping Completion<[TopicPartition: Int64]>
    ) {
        sendToLeaders(.endOffsets(of: partitions)) { result in
            then(
                result.flatMap { $0.omittingTransientFailures() }.map {
                    $0.mapValues(\.offset.rawValue).filter { $1 >= 0 }
                })
        }
    }

    /// Deletes the records below the given offsets, and returns the new log start offsets.
    func deleteRecords(
        before offsets: [TopicPartition: Int64], then: @escaping Completion<[TopicPartition: Int64]>
    ) {
        sendToLeaders(.deleteRecords(before: offsets.mapValues { Offset($0) })) { result in
            then(result.flatMap { $0.omittingTransientFailures() }.map { $0.mapValues(\.rawValue) })
        }
    }

    func describeStreamsGroup(
        _ group: Identifier, then: @escaping Completion<StreamsGroupDescribeResponse>
    ) {
        sendToCoordinator(
            of: group, StreamsGroupDescribeRequest(groupIDs: [group]),
            errorCode: { $0.groups.first?.errorCode ?? .none }, then: { then($0.map(\.message)) })
    }

    /// Fetches the changelog and repartition topics of the topology that the group's members last sent. The result is
    /// nil if the cluster has no streams group with this ID.
    func fetchInternalTopics(of group: String, then: @escaping Completion<[String]?>) {
        fetchStreamsGroup(group) { result in
            then(
                result.map { found in
                    found?.topology?.subtopologies?.flatMap { part in
                        // A source topic that serves as a changelog belongs to the user.
                        part.stateChangelogTopics.filter { !part.sourceTopics.contains($0.name) }
                            + part.repartitionSourceTopics
                    }.map(\.name.text)
                })
        }
    }

    /// Fetches the source topics of the group's topology. The result is empty if the group does not exist.
    func fetchSourceTopics(of group: String, then: @escaping Completion<GroupSourceTopics>) {
        fetchStreamsGroup(group) { result in
            then(
                result.map { found in
                    var topics = GroupSourceTopics(hasMembers: found?.members.isEmpty == false)
                    for part in found?.topology?.subtopologies ?? [] {
                        guard let id = Int(part.subtopologyID.text) else { continue }
                        topics.sourceTopics[id] = part.sourceTopics.map(\.text)
                    }
                    return topics
                })
        }
    }

    /// Describes a streams group. The result is nil if the cluster has no streams group with this ID.
    private func fetchStreamsGroup(
        _ group: String, then: @escaping Completion<StreamsGroupDescribeResponse.DescribedGroup?>
    ) {
        describeStreamsGroup(Identifier(group)) { result in
            then(
                result.flatMap { response in
                    let found = response.groups.first
                    guard found?.errorCode != .groupIdNotFound else { return .success(nil) }
                    return (found?.errorCode ?? .unknownServerError).result(
                        found, message: found?.errorMessage)
                })
        }
    }

    /// Fetches the IDs of all groups that the principal may describe, from every broker.
    func fetchGroupIDs(then: @escaping Completion<Set<String>>) {
        func fetchRemainingGroupIDs(from brokers: ArraySlice<BrokerID>, adding found: Set<String>) {
            guard let broker = brokers.first else { return then(.success(found)) }
            send(ListGroupsRequest(), to: .node(broker)) { result in
                switch result.flatMap({ $0.message.errorCode.result($0.message.groups) }) {
                case .failure(let error): then(.failure(error))
                case .success(let groups):
                    fetchRemainingGroupIDs(
                        from: brokers.dropFirst(), adding: found.union(groups.map(\.groupID.text)))
                }
            }
        }
        metadata(of: []) { result in
            guard let brokers = result.value?.brokers else { return then(result.map { _ in [] }) }
            fetchRemainingGroupIDs(from: brokers[...], adding: [])
        }
    }
}
