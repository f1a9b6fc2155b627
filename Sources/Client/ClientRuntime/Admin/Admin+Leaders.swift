internal import ClientCore
internal import Model
internal import Wire
internal import WireMessages

extension Admin {
    private static var leaderRoundsMax: Int { 4 }

    /// Groups the partitions by leader and calls `query` once per leader. `query` returns the results for the
    /// partitions passed to it. A partition without a leader fails.
    ///
    /// Retriable errors are retried for up to `leaderRoundsMax` rounds, because leadership may be changing. Errors that
    /// remain after that are returned.
    func withLeaders<Value: Sendable>(
        of requested: [TopicPartition],
        _ query: (BrokerID, Set<TopicPartition>) async -> [TopicPartition: Result<
            Value, ClientError
        >]
    ) async throws(ClientError) -> [TopicPartition: Result<Value, ClientError>] {
        var found: [TopicPartition: Result<Value, ClientError>] = [:]
        var remaining = requested
        for round in 0..<Self.leaderRoundsMax where !remaining.isEmpty {
            if round > 0 { await sleep(for: configuration.retryBackoff * (1 << round)) }
            let metadata = try await metadata(of: Set(remaining.map(\.topic)).sorted())
            var leaders: [TopicPartition: BrokerID] = [:]
            for partition in remaining {
                found[partition] = .failure(.rejected(.unknownTopicOrPartition, message: nil))
            }
            for topic in metadata.topics where topic.errorCode == .none {
                for entry in topic.partitions {
                    let partition = TopicPartition(topic.name ?? "", entry.partitionIndex)
                    if entry.leaderID >= 0 {
                        leaders[partition] = BrokerID(entry.leaderID)
                    } else if found[partition] != nil {
                        found[partition] = .failure(.rejected(.leaderNotAvailable, message: nil))
                    }
                }
            }
            for node in Set(remaining.compactMap { leaders[$0] }).sorted() {
                let results = await query(node, Set(remaining.filter { leaders[$0] == node }))
                found.merge(results) { _, new in new }
            }
            remaining = remaining.filter { partition in
                guard case .failure(let error)? = found[partition] else { return false }
                return error.isRetriable
            }
        }
        return found
    }
}
