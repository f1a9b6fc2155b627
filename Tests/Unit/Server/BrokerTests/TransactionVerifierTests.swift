import Model
import Ports
import TestSupport
import Testing
import Transactions

@testable import Replicas
@testable import RequestDispatch

@Suite("Errors of a transaction verification whose retries have ended")
struct TransactionVerifierTests {
    /// A transaction coordinator that returns the same error for every request.
    private final class FailingCoordinator: TransactionCoordinatorClient {
        private let error: ErrorCode

        init(_ error: ErrorCode) { self.error = error }

        func addOrVerifyPartition(
            _ request: AddPartitionsParams, verifyOnly: Bool, _ done: @escaping (ErrorCode) -> Void
        ) {
            done(error)
        }

        func verificationFailed() {}
    }

    /// Returns the result of a verification during which the coordinator keeps returning `error`.
    private func result(after error: ErrorCode, addsPartition: Bool) throws -> ErrorCode? {
        let replica = try VirtualReplica(1)
        let coordinator = FailingCoordinator(error)
        let replicaManager = replica.shard.replicaManager
        replicaManager.transactionCoordinator = coordinator
        defer { withExtendedLifetime(coordinator) { replicaManager.transactionCoordinator = nil } }
        let request = TransactionVerificationRequest(
            transactionalID: "payments", producer: TransactionalProducerIdentity(7, epoch: 0),
            addsPartition: addsPartition)
        var result: ErrorCode?
        _ = replicaManager.transactionVerifier.hold(request, for: replica.partition) { result = $0 }
        replica.loop.run(.seconds(1))
        return result
    }

    @Test func `a KIP-890 producer receives CONCURRENT_TRANSACTIONS`() throws {
        let error = try result(after: .concurrentTransactions, addsPartition: true)
        #expect(error == .concurrentTransactions)
    }

    @Test func `an older producer receives NOT_ENOUGH_REPLICAS for a concurrent transaction`()
        throws
    {
        let error = try result(after: .concurrentTransactions, addsPartition: false)
        #expect(error == .notEnoughReplicas)
    }

    @Test(arguments: [false, true])
    func `every producer receives NOT_ENOUGH_REPLICAS while the coordinator moves`(
        addsPartition: Bool
    ) throws {
        #expect(
            try result(after: .notCoordinator, addsPartition: addsPartition) == .notEnoughReplicas)
    }
}
