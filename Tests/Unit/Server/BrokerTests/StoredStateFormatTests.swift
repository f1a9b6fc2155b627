import Balancing
import Configuration
import InternalRecords
import Metadata
import Model
import RemoteLogMetadata
import TestSupport
import Testing
import TextFormats

@testable import ClusterMembership

/// The names and the values of the configs in which version 0.1.0 stores its own state. The configs stay in the
/// metadata log after an upgrade, so a name or a value in this file must never change (docs/design/formats.md).
@Suite("Frozen stored state")
struct StoredStateFormatTests {
    private let topicID = TopicID(UUID(high: 1, low: 2))
    private let idText = "AAAAAAAAAAEAAAAAAAAAAg"

    private func record(_ name: String, _ value: String) -> MetadataRecord {
        .config(
            ConfigRecord(
                resourceType: ConfigResourceKind.broker.rawValue, resourceName: "", name: name,
                value: value))
    }

    /// Returns a metadata image that has the cluster-wide `configs`.
    private func image(_ configs: KeyValuePairs<String, String>) throws -> MetadataImage {
        var image = MetadataImage()
        for (name, value) in configs { _ = try image.apply(record(name, value)) }
        return image
    }

    @Test func `the configs of the balancer's requests keep their names and their values`() {
        let configs = [
            "balancer.request.drain": "1,2", "balancer.request.decommission": "3",
            "balancer.request.rebalance": "r", "balancer.request.throttle": "2048",
            "balancer.request.replication.factors": "\(idText):4",
        ]
        let requests = BalancerRequests { configs[$0] }
        #expect(requests.drainedBrokers == [BrokerID(1), BrokerID(2), BrokerID(3)])
        #expect(requests.decommissionedBrokers == [BrokerID(3)])
        #expect(requests.rebalanceID == "r" && requests.throttle == 2_048)
        #expect(requests.replicationFactors == [topicID: 4])
        #expect(BalancerRequests.text(ofReplicationFactors: [topicID: 4]) == "\(idText):4")
    }

    @Test func `the config of the balancer's state keeps its name and its JSON`() {
        let text = """
            {"phase": "blocked", "detail": "d", "selfBalancing": true, "pendingMoves": 1, "pendingBytes": 2,
             "hasSizes": false, "throttle": 3, "completedRebalance": "r", "moves": [
              {"topicId": "\(idText)", "partition": 4, "reason": "drain", "bytes": 5, "from": [6], "to": [7]}]}
            """
        var state = BalancerState()
        (state.phase, state.detail, state.isSelfBalancing) = (.blocked, "d", true)
        (state.pendingMoves, state.pendingBytes, state.hasSizes) = (1, 2, false)
        (state.throttle, state.completedRebalance) = (3, "r")
        state.moves = [
            PartitionMove(
                PartitionKey(topicID, 4), reason: .drain, from: [BrokerID(6)], to: [BrokerID(7)],
                bytes: 5)
        ]
        #expect(BalancerState.key == "balancer.state")
        #expect(BalancerState(json: text) == state)
        #expect(BalancerState(json: state.json.text()) == state)
        let phases: [BalancerState.Phase] = [.idle, .moving, .waiting, .blocked]
        #expect(phases.map(\.rawValue) == ["idle", "moving", "waiting", "blocked"])
        let reasons: [PartitionMove.Reason] = [.drain, .replicationFactor, .rebuild, .balance]
        #expect(reasons.map(\.rawValue) == ["drain", "replicationFactor", "rebuild", "balance"])
    }

    @Test func `the configs of a quorum recovery keep their names and their values`() throws {
        let image = try image([
            "quorum.recovery.offset": "7", "quorum.recovery.unconfirmed.brokers": "*,1,2",
        ])
        let hold = DeletionHold(coversAllNodes: true, brokers: [BrokerID(1), BrokerID(2)])
        #expect(image.recoveryOffset == Offset(7))
        #expect(image.deletionHold == hold && hold.configValue == "*,1,2")
    }

    @Test func `the configs of the deleted tiered topics keep their names and their values`() throws
    {
        let image = try image([
            "remote.log.storage.deleted.topics": "a,b", "remote.log.storage.deleted.topics.1": "c",
        ])
        #expect(DeletedTieredTopics.ids(in: image) == ["a", "b", "c"])
        let changes = DeletedTieredTopics.changes(adding: ["d"], to: image)
        #expect(changes.map { "\($0)=\($1)" } == ["remote.log.storage.deleted.topics=a,b,d"])
        let overflow = DeletedTieredTopics.changes(adding: (1...1_000).map { "\($0)" }, to: image)
        #expect(overflow.first?.name == "remote.log.storage.deleted.topics.2")
    }

    @Test func `the config of the bucket's ownership tokens keeps its name`() {
        #expect(BucketOwner.tokensConfigName == "remote.log.storage.owner.tokens")
    }

    @Test func `the topic configs of a restore keep their names and their values`() {
        let topic = TopicConfiguration(
            overrides: ["restore.producer.id": "7"], broker: BrokerSettings())
        #expect(topic.restoringProducerID == 7)
        let boundary = RestoreBoundary(
            topicID: topicID, firstEpoch: LeaderEpoch(3), endOffsets: [Offset(4), Offset(5)])
        #expect(RestoreSettings.boundaryName == "restore.remote.boundary")
        #expect(RestoreBoundary(parsing: "\(idText):3:4,5", of: topicID) == boundary)
        #expect(boundary.text == "\(idText):3:4,5")
    }

    @Test func `the config of the restore plan keeps its name and is compared as text`() throws {
        let plan = "2027-01-01T00:00:00.000Z/\(idText)"
        let check = RestorePlanCheck(bootstrap: [record("restore.plan", plan)])
        #expect(check.mismatch(in: try image(["restore.plan": plan])) == nil)
        #expect(check.mismatch(in: try image(["restore.plan": "other"])) != nil)
    }
}
