internal import ClientCore
internal import Model
internal import WireMessages

/// An incremental fetch session (KIP-227) with one broker of the cluster that is being backed up. On the wire, requests
/// and responses omit the unchanged partitions. The session hides this from the caller, which passes all partitions and
/// receives a result for each partition.
package final class SourceFetchSession {
    private var handler = FetchSessionHandler()
    /// The partitions of the request in flight.
    private var requested: [TopicPartition] = []
    /// The leader's last response for each partition of the fetch session, with offsets such as the high watermark but
    /// without the records.
    private var knownOffsets: [TopicPartition: FetchResponse.PartitionData] = [:]

    package init() {}

    /// Turns a Fetch request that lists all partitions into a request of this fetch session. In an incremental request,
    /// the method removes the partitions whose fetch parameters have not changed.
    func prepare(_ request: inout FetchRequest) {
        let entries = request.topics.flatMap { topic in
            topic.partitions.map {
                FetchSessionHandler.Entry(
                    partition: TopicPartition(topic.topic, $0.partition),
                    topicID: TopicID(topic.topicID),
                    currentEpoch: LeaderEpoch($0.currentLeaderEpoch),
                    offset: Offset($0.fetchOffset),
                    lastEpoch: LeaderEpoch($0.lastFetchedEpoch),
                    bytesMax: Int($0.partitionMaxBytes),
                    assignment: 0)
            }
        }
        let plan = handler.next(entries)
        requested = entries.map(\.partition)
        (request.sessionID, request.sessionEpoch) = (plan.sessionID, plan.epoch)
        guard !handler.isFull else { return knownOffsets = [:] }
        let changed = Set(plan.changed.map(\.partition))
        request.topics = request.topics.compactMap { topic in
            var remaining = topic
            remaining.partitions.removeAll {
                !changed.contains(TopicPartition(topic.topic, $0.partition))
            }
            return remaining.partitions.isEmpty ? nil : remaining
        }
        request.forgottenTopicsData = FetchSessionHandler.forgottenTopics(plan.forgotten)
        for entry in plan.forgotten { knownOffsets[entry.partition] = nil }
    }

    /// Updates the fetch session with a Fetch response. The leader omits unchanged partitions from the response, so
    /// this method adds a result without records to `results` for each omitted partition.
    ///
    /// - Parameter response: The response, or nil if the request has failed as a whole.
    func receive(
        _ response: FetchResponse?,
        completing results: inout [TopicPartition: FetchResponse.PartitionData]
    ) {
        guard let response else { return handler.failed() }
        handler.handleResponse(response.sessionID)
        for partition in requested {
            if var found = results[partition] {
                found.records = nil
                let isValid = found.errorCode == .none && found.divergingEpoch.endOffset < 0
                knownOffsets[partition] = isValid ? found : nil
            } else if response.throttleTimeMs == 0 {
                // The response omits this partition, so the partition is unchanged and its previous result still
                // applies. That conclusion is not valid for a throttled response, which can also omit changed
                // partitions.
                results[partition] = knownOffsets[partition]
                if results[partition] == nil { handler.failed() }
            }
        }
    }
}
