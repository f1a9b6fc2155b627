import Testing

@testable import Model

/// Pins the values that Martlet shares with Kafka. A round trip through Martlet's own code cannot detect a wrong one.
@Suite("Protocol constants")
struct ProtocolConstantTests {
    @Test func `reserved directory IDs and topic IDs have the values that Kafka uses`() {
        #expect(DirectoryID.migrating.uuid == UUID(high: 0, low: 0))
        #expect(DirectoryID.unassigned.uuid == UUID(high: 0, low: 1))
        #expect(DirectoryID.lost.uuid == UUID(high: 0, low: 2))
        #expect(TopicID.metadata.uuid == UUID(high: 0, low: 1))
    }

    @Test func `a static voter has the zero directory ID`() {
        #expect(ReplicaKey(BrokerID(1)).directoryID.uuid == UUID(high: 0, low: 0))
    }

    @Test func `ACL enums have the codes that Kafka uses`() {
        let operations: [AclOperation] = [
            .any, .all, .read, .write, .create, .delete, .alter, .describe, .clusterAction,
            .describeConfigs, .alterConfigs, .idempotentWrite, .createTokens, .describeTokens,
            .twoPhaseCommit,
        ]
        #expect(operations.map(\.rawValue) == [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15])
        let resources: [AclResourceType] = [
            .any, .topic, .group, .cluster, .transactionalID, .delegationToken, .user,
        ]
        #expect(resources.map(\.rawValue) == [1, 2, 3, 4, 5, 6, 7])
        let patterns: [PatternType] = [.any, .match, .literal, .prefixed]
        #expect(patterns.map(\.rawValue) == [1, 2, 3, 4])
        let permissions: [AclPermissionType] = [.any, .deny, .allow]
        #expect(permissions.map(\.rawValue) == [1, 2, 3])
    }

    @Test func `security protocols and SCRAM mechanisms have the codes that Kafka uses`() {
        let protocols: [SecurityProtocol] = [.plaintext, .ssl, .saslPlaintext, .saslSSL]
        #expect(protocols.map(\.rawValue) == [0, 1, 2, 3])
        let mechanisms: [ScramMechanism] = [.sha256, .sha512]
        #expect(mechanisms.map(\.rawValue) == [1, 2])
    }
}
