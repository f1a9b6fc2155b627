internal import Metadata
package import Model
internal import WireMessages

/// A share group's start offset and lag in one partition (KIP-932, KIP-1226).
package struct ShareGroupOffset: Sendable {
    /// The offset of the first record whose delivery is not complete, or -1 if the group has not consumed yet.
    package var startOffset: Int64 = -1
    package var leaderEpoch: Int32 = 0
    /// The number of records whose delivery is not complete, or -1 if unknown. As in Kafka, the lag is also negative
    /// if the start offset is beyond the end of the log.
    package var lag: Int64 = -1
    package var error = ErrorCode.none

    package init(
        startOffset: Int64 = -1, leaderEpoch: Int32 = 0, lag: Int64 = -1, error: ErrorCode = .none
    ) {
        self.startOffset = startOffset
        self.leaderEpoch = leaderEpoch
        self.lag = lag
        self.error = error
    }
}

extension CoordinatorManager {
    /// Calls `done` once, on this loop, with the share group's offset in each of `partitions`. A partition for which
    /// the share coordinator returns no state has offset -1, like a consumer group without a committed offset.
    package func findOffsets(
        ofShare group: Identifier, _ partitions: [PartitionKey],
        _ done: @escaping ([PartitionKey: ShareGroupOffset]) -> Void
    ) {
        guard !partitions.isEmpty else { return done([:]) }
        var seen: Set<PartitionKey> = []
        let partitions = partitions.filter { seen.insert($0).inserted }
        let request = ReadShareGroupStateSummaryRequest(group, about: partitions) { _, part in
            part.leaderEpoch = -1
        }
        sharePersister.send(request) { [unowned self] response in
            var found: [PartitionKey: ShareGroupOffset] = [:]
            var completedCounts: [PartitionKey: Int64] = [:]
            // The partitions whose log was empty when the group began, and whose state has not changed since.
            var untouched: Set<PartitionKey> = []
            for topic in response.results {
                for state in topic.partitions {
                    let key = PartitionKey(TopicID(topic.topicID), state.partition)
                    found[key] = ShareGroupOffset()
                    guard state.errorCode == .none else { continue }
                    found[key]?.startOffset = state.startOffset
                    found[key]?.leaderEpoch = state.leaderEpoch
                    if state.startOffset == 0, state.deliveryCompleteCount < 0 {
                        untouched.insert(key)
                        completedCounts[key] = 0
                    }
                    guard state.startOffset >= 0, state.deliveryCompleteCount >= 0 else { continue }
                    // Delivery of some records after the start offset is already complete. They do not count as lag.
                    let (sum, didOverflow) = state.startOffset.addingReportingOverflow(
                        Int64(state.deliveryCompleteCount))
                    completedCounts[key] = didOverflow ? .max : sum
                }
            }
            let begun = partitions.filter { completedCounts[$0] != nil }
            self.endOffsets.fetchEndOffsets(begun) { ends in
                for (key, end) in ends {
                    if end.error == .none, end.offset == .zero, untouched.contains(key) {
                        // Like Kafka, report no offset for a partition that never had a record.
                        found[key] = ShareGroupOffset()
                    } else if end.error == .none {
                        found[key]?.lag = end.offset.rawValue - (completedCounts[key] ?? 0)
                    } else {
                        found[key] = ShareGroupOffset(error: end.error)
                    }
                }
                done(found)
            }
        }
    }
}
