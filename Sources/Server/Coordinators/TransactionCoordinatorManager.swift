internal import Configuration
internal import Metadata
package import Model
internal import Ports
internal import Replicas
internal import ServerCore
package import Transactions

/// The transaction components of one loop: the coordinators of the `__transaction_state` partitions that it leads,
/// their marker sender, and the routing of requests to the coordinator of any transactional ID.
package final class TransactionCoordinatorManager {
    private unowned let coordinatorManager: CoordinatorManager
    private var context: ShardContext { coordinatorManager.context }
    private(set) var coordinators: [PartitionKey: TransactionCoordinator] = [:]
    let metrics: TransactionMetrics
    let markers: TransactionMarkerSender
    private let verifications: AddPartitionsToTxnSender

    init(_ coordinatorManager: CoordinatorManager) {
        self.coordinatorManager = coordinatorManager
        metrics = TransactionMetrics(registry: coordinatorManager.context.node.metrics)
        markers = TransactionMarkerSender(coordinatorManager)
        verifications = AddPartitionsToTxnSender(coordinatorManager.context)
    }

    var settings: TransactionSettings {
        TransactionSettings(
            context.brokerSettings, level: context.image.level(of: FeatureName.transactionVersion))
    }

    /// Recomputes the transaction coordinator gauges. Called once a second.
    func updateGauges() {
        metrics.updateGauges(inOrder, markersAwaitingRetry: markers.waitingCount)
    }

    package func settingsChanged() {
        guard !coordinators.isEmpty else { return }
        let settings = settings
        for coordinator in inOrder { coordinator.settingsChanged(settings) }
    }

    package var inOrder: [TransactionCoordinator] {
        coordinators.values.sorted { $0.key.partition < $1.key.partition }
    }

    func leadershipBegan(_ partition: Partition, _ epoch: LeaderEpoch) {
        leadershipEnded(partition)
        let coordinator = TransactionCoordinator(
            partition, epoch: epoch, coordinatorManager: coordinatorManager)
        coordinators[partition.key] = coordinator
        coordinator.begin(at: partition)
    }

    func leadershipEnded(_ partition: Partition) {
        coordinators.removeValue(forKey: partition.key)?.close()
    }

    /// Updates the connections to a broker whose registration has changed.
    func brokerChanged(_ id: BrokerID) {
        verifications.brokerChanged(id)
        markers.brokerChanged(id)
    }

    // MARK: Routing to a coordinator

    /// Adds one partition to a transaction on its local or remote coordinator. If `verifyOnly` is true,
    /// the coordinator only verifies that the partition was added (KIP-890).
    func addPartitionsToTransaction(
        _ request: AddPartitionsParams, verifyOnly: Bool, _ done: @escaping (ErrorCode) -> Void
    ) {
        precondition(request.partitions.count == 1, "a leader verifies one partition at a time")
        guard
            let partitionKey = context.coordinatorPartition(
                of: request.id, in: InternalTopics.transactions),
            let leader = context.image.partition(partitionKey)?.leader
        else {
            done(.coordinatorNotAvailable)
            return
        }
        if leader == context.nodeID {
            let home = LoopBound(done, on: context.loop)
            coordinatorManager.addPartitionsToTransaction(
                request, verifyOnly: verifyOnly, isByLeader: true
            ) { codes in
                home.run { done in done(codes[0]) }
            }
        } else {
            verifications.send(request, verifyOnly: verifyOnly, to: leader, done)
        }
    }
}

extension CoordinatorManager {
    /// Adds partitions to a transaction on this broker's coordinator, or only verifies them if `verifyOnly` is true.
    /// `done` receives one error code per partition, on any loop.
    ///
    /// - Parameter isByLeader: True if the partition leader sent the request. Such a request never waits here, because
    ///   it would block other producers' requests on the same connection, and the leader retries soon.
    package func addPartitionsToTransaction(
        _ request: AddPartitionsParams, verifyOnly: Bool, isByLeader: Bool,
        _ done: @escaping @Sendable ([ErrorCode]) -> Void
    ) {
        let all: @Sendable (ErrorCode) -> Void = { code in
            done(request.partitions.map { _ in code })
        }
        withTransactionCoordinator(request.id, waitsForLoad: !isByLeader, onRejection: all) {
            coordinator in
            coordinator.handle(request.id, waitsForCompletion: !isByLeader) { reply in
                switch reply {
                case .partitions(let codes): done(codes)
                case .error(let code): all(code)
                case .producer, .needsProducerID:
                    preconditionFailure("AddPartitionsToTxn must return error codes")
                }
            } _: { stateMachine, ticket, time in
                verifyOnly
                    ? stateMachine.verifyPartitions(request, ticket)
                    : stateMachine.addPartitions(request, ticket, time: time)
            }
        }
    }
}
