internal import Metadata
internal import Model
internal import WireMessages

/// Where a share group stands in a partition (KIP-932, 1226).
struct ShareGroupOffset: Sendable {
    /// The first record that is not done with; -1 as long as nobody has read.
    var startOffset: Int64 = -1
    var leaderEpoch: Int32 = 0
    /// Records that are not done with; -1 if it is not known.
    var lag: Int64 = -1
    var error = ErrorCode.none
}

extension Shard {
    /// Calls `done` once, on this loop, with where a share group stands in each of `partitions`. What share
    /// coordinators do not know counts as not begun, as where a consumer group has not committed.
    func findOffsets(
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
            var doneWith: [PartitionKey: Int64] = [:]
            for topic in response.results {
                for state in topic.partitions {
                    let key = PartitionKey(TopicID(topic.topicID), state.partition)
                    found[key] = ShareGroupOffset()
                    guard state.errorCode == .none else { continue }
                    found[key]?.startOffset = state.startOffset
                    found[key]?.leaderEpoch = state.leaderEpoch
                    guard state.startOffset >= 0, state.deliveryCompleteCount >= 0 else { continue }
                    // Behind the start there are records that are done with already.
                    let (sum, isBeyondAll) = state.startOffset.addingReportingOverflow(
                        Int64(state.deliveryCompleteCount))
                    doneWith[key] = isBeyondAll ? .max : sum
                }
            }
            let begun = partitions.filter { doneWith[$0] != nil }
            self.endOffsets.find(begun) { ends in
                for (key, end) in ends {
                    if end.error == .none {
                        found[key]?.lag = max(0, end.offset.rawValue - (doneWith[key] ?? 0))
                    } else {
                        found[key] = ShareGroupOffset(error: end.error)
                    }
                }
                done(found)
            }
        }
    }
}
