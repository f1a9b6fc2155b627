import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

/// Tests of the controller mutation quota, with a client that may create or delete five partitions.
@Suite("Controller mutation quota")
struct MutationQuotaTests {
    private final class FakeMutationQuota {
        var left = 5
        func allows(_ partitions: Int) -> Bool {
            guard left > 0 else { return false }
            left -= partitions
            return true
        }
    }

    private func topic(_ name: Identifier, _ partitions: Int32) -> NewTopic {
        NewTopic(name: name, partitions: partitions, replicationFactor: 1)
    }

    @Test func `topic creation is throttled once the mutation quota is exhausted`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1])
        let quota = FakeMutationQuota()
        let results = cluster.applyResult(
            cluster.controller.createTopics(
                [topic("a", 2), topic("", 9), topic("b", 4), topic("c", 1)], validateOnly: false,
                isWithinQuota: quota.allows))
        #expect(
            results.map { code(of: $0.outcome) } == [
                .none, .invalidTopicException, .none, .throttlingQuotaExceeded,
            ])
        #expect(cluster.image.topicCount == 2)
    }

    @Test func `adding partitions and deleting topics count against the mutation quota`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1])
        for name in ["a", "b", "c"] { try cluster.create(Identifier(name), [[1], [1]]) }
        let quota = FakeMutationQuota()
        let grown = cluster.applyResult(
            cluster.controller.createPartitions(
                ["a", "b"].map { PartitionIncrease(topic: $0, count: 6) }, validateOnly: false,
                isWithinQuota: quota.allows))
        #expect(grown.map { code(of: $0.outcome) } == [.none, .none])
        let deleted = cluster.applyResult(
            try cluster.controller.deleteTopics([.name("c")], at: 0, isWithinQuota: quota.allows))
        #expect(deleted.map(\.error?.code) == [.throttlingQuotaExceeded])
        quota.left = 1
        let later = cluster.applyResult(
            try cluster.controller.deleteTopics(
                [.name("c"), .name("a")], at: 0, isWithinQuota: quota.allows))
        #expect(later.map(\.error?.code) == [nil, .throttlingQuotaExceeded])
        #expect(cluster.image.topicCount == 2)
    }

    private func code<Value>(of outcome: Result<Value, ControllerError>) -> ErrorCode {
        switch outcome {
        case .success: .none
        case .failure(let error): error.code
        }
    }
}
