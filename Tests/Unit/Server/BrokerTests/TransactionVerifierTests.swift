import LogStorage
import Model
import Ports
import ProducerState
import Records
import TestSupport
import Testing
import Transactions

@testable import Replicas
@testable import RequestDispatch

@Suite("Errors of a transaction verification")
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
    ///
    /// - Parameter markerEpoch: The epoch of an abort marker that the partition already has for the producer, whose own
    ///   epoch is 0.
    private func result(after error: ErrorCode, addsPartition: Bool, markerEpoch: Int16? = nil)
        throws -> ErrorCode?
    {
        let replica = try VirtualReplica(1)
        if let markerEpoch {
            let bytes = RecordBatchBuilder.endTransaction(
                EndTransactionMarker(isCommit: false, coordinatorEpoch: 0), producerID: 7,
                producerEpoch: markerEpoch, timestamp: 0)
            var marker = try RecordBatchView(bytes, at: 0)
            _ = try replica.partition.log.append(&marker, epoch: 0, origin: .coordinator, now: 0)
        }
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

    @Test
    func `an epoch below the partition's epoch takes precedence over the coordinator's error`()
        throws
    {
        let errors = try [Int16(0), 1].map {
            try result(after: .invalidProducerIdMapping, addsPartition: false, markerEpoch: $0)
        }
        #expect(errors == [.invalidProducerIdMapping, .invalidProducerEpoch])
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
