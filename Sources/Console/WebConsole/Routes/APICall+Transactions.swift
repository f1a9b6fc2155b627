internal import Diagnostics
internal import ClientRuntime
internal import Health
internal import Model
internal import TextFormats

extension APICall {
    private static let describedTransactionsMax = 200

    func listTransactions() async throws -> JSONValue {
        func sortKeyWithOpenTransactionsFirst(_ listing: TransactionListing) -> (Int, Identifier) {
            (listing.state == "Ongoing" || listing.state.hasPrefix("Prepare") ? 0 : 1, listing.id)
        }
        let admin = admin
        let listed = try await admin.listTransactions().sorted {
            sortKeyWithOpenTransactionsFirst($0) < sortKeyWithOpenTransactionsFirst($1)
        }
        let details = await concurrently(Array(listed.prefix(Self.describedTransactionsMax))) {
            listing throws(ClientError) in try await admin.describeTransaction(listing.id)
        }
        let transactions = listed.enumerated().map { index, listing in
            let detail = index < details.count ? details[index].result.value : nil
            return object([
                "id": listing.id, "state": detail?.state ?? listing.state,
                "coordinator": listing.coordinator, "producerId": listing.producerID.rawValue,
                "producerEpoch": detail.map { Int($0.producerEpoch) },
                "timeoutMs": detail?.timeout.inMilliseconds, "startedAt": detail?.startedAt,
                "partitions": detail?.partitions ?? [],
            ])
        }
        return object(["transactions": transactions])
    }

    func abortTransaction() async throws {
        try await admin.forceTerminateTransaction(of: try parameters.name("id"))
    }

    // MARK: Reassignments

    func listReassignments() async throws -> JSONValue {
        let ongoing = try await admin.listReassignments().sorted { $0.partition < $1.partition }
        let topology = try await view.topology.value()
        let added = ongoing.flatMap { move in
            move.adding.map { (partition: move.partition, broker: $0.rawValue) }
        }
        var lags: [TopicPartition: Int64] = [:]
        var unknown: Set<TopicPartition> = []
        for (replica, lag) in zip(
            added, await FollowerLag.load(added, in: topology, using: view.reader))
        {
            if lag == nil { unknown.insert(replica.partition) }
            lags[replica.partition] = max(lag ?? 0, lags[replica.partition] ?? 0)
        }
        let topics = Set(ongoing.map(\.partition.topic)).compactMap { topology[$0] }
        let starts = await PerPartitionNumbers.offsets(.earliest, of: topics, using: view.reader)
        let ends = await PerPartitionNumbers.offsets(.latest, of: topics, using: view.reader)
        let reassignments = ongoing.map { move in
            var progress: Double?
            if !unknown.contains(move.partition), let start = starts[move.partition],
                let end = ends[move.partition]
            {
                progress = max(
                    0, 1 - Double(lags[move.partition] ?? 0) / Double(max(1, end - start)))
            }
            return move.partition.jsonValue.adding([
                "replicas": move.replicas, "adding": move.adding, "removing": move.removing,
                "progress": progress,
            ])
        }
        return object(["reassignments": reassignments])
    }

    func startReassignment() async throws {
        try await reassignPartition(
            to: try parameters.nonNegativeInt32Array("replicas").map { BrokerID($0) })
    }

    func cancelReassignment() async throws { try await reassignPartition(to: nil) }

    private func reassignPartition(to replicas: [BrokerID]?) async throws {
        let results = try await admin.alterReassignments([(try parameters.partition(), replicas)])
        if let failure = results.first?.failure { throw failure }
    }
}
