package import Model
package import WireMessages

/// The client side of an incremental fetch session with one broker (KIP-227). Requests in a session list only the
/// partitions that have changed. It corresponds to Kafka's `FetchSessionHandler`.
///
///     none ──full fetch, epoch 0──► open, epoch 1 ──incremental──► epoch 2 … wraps to 1
///      ▲                                │
///      └──────── failed, rejected ──────┘   (the next fetch is full and closes the old session)
package struct FetchSessionHandler: Sendable {
    /// The fetch parameters of one partition.
    package struct Entry: Hashable, Sendable {
        package let partition: TopicPartition
        package let topicID: TopicID
        package let currentEpoch: LeaderEpoch
        package let offset: Offset
        /// The last fetched epoch, or `.none` if the broker should not check for divergence.
        package let lastEpoch: LeaderEpoch
        package let bytesMax: Int
        /// A number that changes whenever the partition is assigned again.
        package let assignment: Int

        package init(
            partition: TopicPartition, topicID: TopicID, currentEpoch: LeaderEpoch, offset: Offset,
            lastEpoch: LeaderEpoch, bytesMax: Int, assignment: Int
        ) {
            (self.partition, self.topicID, self.currentEpoch) = (partition, topicID, currentEpoch)
            (self.offset, self.lastEpoch) = (offset, lastEpoch)
            (self.bytesMax, self.assignment) = (bytesMax, assignment)
        }
    }

    /// The session fields and partitions of one Fetch request.
    package struct Request: Hashable, Sendable {
        package let sessionID: Int32
        package let epoch: Int32
        package let changed: [Entry]
        /// The partitions to remove from the session, in ascending order.
        package let forgotten: [Entry]
    }

    private var id: Int32 = 0
    /// The fetch session epoch. 0 means that the next fetch is a full fetch that creates a session.
    private var epoch: Int32 = 0
    private var known: [TopicPartition: Entry] = [:]

    package init() {}

    /// True if the in-flight or next request is a full fetch.
    package var isFull: Bool { epoch == 0 }

    /// Builds the next Fetch request for these partitions and updates the session's partition set.
    package mutating func next(_ wanted: [Entry]) -> Request {
        // A recreated topic has a new topic ID, which requires a new session. So does a partition that was assigned
        // again: an incremental response omits a partition without changes, so its end offset would stay unknown.
        let isChanged = wanted.contains { entry in
            known[entry.partition].map {
                $0.topicID != entry.topicID || $0.assignment != entry.assignment
            } ?? false
        }
        if isChanged { epoch = 0 }
        guard epoch != 0 else {
            known = Dictionary(uniqueKeysWithValues: wanted.map { ($0.partition, $0) })
            return Request(sessionID: id, epoch: 0, changed: wanted, forgotten: [])
        }
        let changed = wanted.filter { known[$0.partition] != $0 }
        var rest = known
        for entry in wanted { rest[entry.partition] = nil }
        for partition in rest.keys { known[partition] = nil }
        for entry in changed { known[entry.partition] = entry }
        let forgotten = rest.values.sorted { $0.partition < $1.partition }
        return Request(sessionID: id, epoch: epoch, changed: changed, forgotten: forgotten)
    }

    /// Advances the fetch session epoch after a response. `sessionID` is the ID in the response, or 0 if the broker
    /// created no session.
    package mutating func handleResponse(_ sessionID: Int32) {
        guard sessionID != 0 else {
            self = FetchSessionHandler()
            return
        }
        id = sessionID
        epoch = epoch == .max ? 1 : epoch + 1
    }

    /// Forces a full fetch after a failed request, because the broker's session state is unknown.
    package mutating func failed() {
        epoch = 0
        known = [:]
    }

    /// Discards the fetch session after the broker rejected it.
    mutating func reset() { self = FetchSessionHandler() }

    /// Returns the `ForgottenTopics` field of a Fetch request, which removes the partitions in `entries` from the fetch
    /// session.
    package static func forgottenTopics(_ entries: [Entry]) -> [FetchRequest
        .ForgottenTopic]
    {
        var topics: [FetchRequest.ForgottenTopic] = []
        for entry in entries {
            if topics.last?.topic == entry.partition.topic {
                topics[topics.count - 1].partitions.append(entry.partition.partition)
                continue
            }
            var topic = FetchRequest.ForgottenTopic()
            topic.topic = entry.partition.topic
            topic.topicID = entry.topicID.uuid
            topic.partitions = [entry.partition.partition]
            topics.append(topic)
        }
        return topics
    }
}
