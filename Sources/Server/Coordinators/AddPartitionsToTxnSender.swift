internal import Configuration
internal import Health
internal import Model
internal import Ports
internal import ServerCore
internal import Transactions
internal import WireMessages

/// The sender of one loop's AddPartitionsToTxn requests to the transaction coordinators on other brokers (KIP-890).
/// Like Kafka's `AddPartitionsToTxnManager`, it has at most one request in flight to each broker, and batches the
/// verifications that arrive meanwhile.
final class AddPartitionsToTxnSender {
    /// The maximum number of verifications in one request.
    private static let verificationsMax = 1000

    private struct Verification {
        /// The parameters, which have one partition.
        let params: AddPartitionsParams
        let verifyOnly: Bool
        let done: (ErrorCode) -> Void

        /// Returns true if both verifications, which have the same transactional ID, fit in one entry of a request.
        func sharesEntry(with other: Verification) -> Bool {
            params.producer == other.params.producer && verifyOnly == other.verifyOnly
        }
    }

    private let context: ShardContext
    private let channels: BrokerChannels
    /// The unsent verifications. A broker has an entry while a request to it is scheduled or in flight.
    private var queues: [BrokerID: [Verification]] = [:]

    init(_ context: ShardContext) {
        self.context = context
        channels = BrokerChannels(context, for: "transactions")
    }

    /// Updates the connection to a broker whose registration has changed.
    func brokerChanged(_ id: BrokerID) { channels.brokerChanged(id) }

    /// Adds one partition to a transaction, or only verifies it if `verifyOnly` is true. `done` runs on this loop.
    func send(
        _ params: AddPartitionsParams, verifyOnly: Bool, to broker: BrokerID,
        _ done: @escaping (ErrorCode) -> Void
    ) {
        if queues[broker] == nil { scheduleRequest(to: broker) }
        queues[broker, default: []].append(
            Verification(params: params, verifyOnly: verifyOnly, done: done))
    }

    /// Defers the next request to the end of the loop's iteration, so that it has all partitions of a Produce request.
    private func scheduleRequest(to broker: BrokerID) {
        context.loop.atEndOfIteration { [weak self] in self?.sendRequest(to: broker) }
    }

    private func sendRequest(to broker: BrokerID) {
        let entries = takeEntries(for: broker)
        guard !entries.isEmpty else {
            queues[broker] = nil
            return
        }
        let sent = entries.flatMap { $0 }
        guard let channel = channels.channel(to: broker) else {
            return fail(sent, to: broker, with: .coordinatorNotAvailable)
        }
        var request = AddPartitionsToTxnRequest()
        request.transactions = entries.map { entry in
            let params = entry[0].params
            return .init(
                transactionalID: params.id, producerID: params.producer.id.rawValue,
                producerEpoch: params.producer.epoch, verifyOnly: entry[0].verifyOnly,
                topics: entry.flatMap(\.params.partitions).byTopic.map {
                    .init(name: $0, partitions: $1)
                })
        }
        let timeout = context.brokerSettings.duration("request.timeout.ms")
        channel.send(request, versions: 4...5, timeout: timeout) { [weak self] result in
            self?.complete(sent, to: broker, with: result)
        }
    }

    /// Dequeues the verifications for the next request, grouped by transactional ID. A request has each ID once, so a
    /// verification with another producer epoch stays in the queue.
    private func takeEntries(for broker: BrokerID) -> [[Verification]] {
        let queue = queues[broker] ?? []
        var entries: [[Verification]] = []
        var positions: [Identifier: Int] = [:]
        var deferred: [Verification] = []
        for verification in queue.prefix(Self.verificationsMax) {
            guard let position = positions[verification.params.id] else {
                positions[verification.params.id] = entries.count
                entries.append([verification])
                continue
            }
            if verification.sharesEntry(with: entries[position][0]) {
                entries[position].append(verification)
            } else {
                deferred.append(verification)
            }
        }
        queues[broker] = deferred + queue.dropFirst(Self.verificationsMax)
        return entries
    }

    private func complete(
        _ sent: [Verification], to broker: BrokerID,
        with result: Result<AddPartitionsToTxnResponse, PeerError>
    ) {
        guard case .success(let response) = result else {
            let cause =
                "AddPartitionsToTxn does not reach the coordinator on broker \(broker.rawValue)"
            let now = context.loop.now
            context.node.health.withRequestFailures {
                $0.recordCoordinatorFailure(cause: cause, at: now)
            }
            return fail(sent, to: broker, with: .networkException)
        }
        guard response.errorCode == .none else {
            return fail(sent, to: broker, with: response.errorCode)
        }
        scheduleRequest(to: broker)
        let codes = response.codesByTransaction
        for verification in sent {
            let code =
                codes[verification.params.id]?[verification.params.partitions[0]]
                ?? .unknownServerError
            // Another partition of the same entry has failed, so this verification can succeed if it is repeated.
            verification.done(code == .operationNotAttempted ? .coordinatorNotAvailable : code)
        }
    }

    /// Fails a request, and also the broker's queue, which must not wait for a broker that may have been fenced.
    private func fail(_ sent: [Verification], to broker: BrokerID, with code: ErrorCode) {
        let queue = queues.removeValue(forKey: broker) ?? []
        for verification in sent + queue { verification.done(code) }
    }
}

extension AddPartitionsToTxnResponse {
    /// The error code of each partition, by transactional ID.
    fileprivate var codesByTransaction: [Identifier: [TopicPartition: ErrorCode]] {
        var codes: [Identifier: [TopicPartition: ErrorCode]] = [:]
        for transaction in resultsByTransaction {
            for topic in transaction.topicResults {
                for result in topic.resultsByPartition {
                    let partition = TopicPartition(topic.name, result.partitionIndex)
                    codes[transaction.transactionalID, default: [:]][partition] = ErrorCode(
                        rawValue: result.partitionErrorCode)
                }
            }
        }
        return codes
    }
}
