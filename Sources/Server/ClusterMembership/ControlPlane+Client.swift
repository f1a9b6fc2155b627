internal import KRaftServer
package import Model
package import PrivateMessages
package import ServerCore
package import WireMessages

extension ControlPlane: ControlPlaneClient {
    package func propose(_ proposal: ISRProposal) { alterPartitionManager.propose(proposal) }

    package func assign(_ key: PartitionKey, to directory: DirectoryID) {
        directoryAssignments.assign(key, to: directory)
    }

    package func reportCommit(of producer: ProducerID, inDeletedTopic topic: TopicID) {
        deletedTopics.reportCommit(of: producer, in: topic)
    }

    package func commit(
        _ request: CommitMirrorChangeRequest,
        _ completion: @escaping (Result<CommitMirrorChangeResponse, PeerError>) -> Void
    ) {
        channel.send(request, versions: 0...0, timeout: .seconds(5), completion: completion)
    }

    package func requestCheckpoints(for reason: CheckpointReason) { checkpointsRequested?(reason) }

    package func fail(_ message: String) { failed?(message) }

    package func createTopics(
        _ names: [Identifier], _ completion: @escaping ([Identifier: ErrorCode]) -> Void
    ) {
        topicCreation.create(names, completion)
    }

    package func createTopics(
        _ topics: [CreateTopicsRequest.CreatableTopic],
        _ completion: @escaping ([Identifier: ErrorCode]) -> Void
    ) {
        topicCreation.create(topics, completion)
    }

    package func allocateProducerID(_ completion: @escaping (ErrorCode, ProducerID) -> Void) {
        producerIDs.allocate(completion)
    }

    package func followerDisconnected(_ follower: BrokerID) {
        isolationMonitor?.followerDisconnected(follower)
    }

    package func heartbeatConnectionLost(by broker: BrokerID, wasClosed: Bool) {
        controller?.connectionLost(by: broker, wasClosed: wasClosed)
    }
}
