internal import Model
internal import WireMessages

/// The extension field with the leader's tombstone removal end. The response to a follower's Fetch request has
/// the field in each compacted partition that is not mirrored. A follower that needs no rebuild returns the field
/// to its leader. Apache Kafka ignores the field.
struct TombstoneRemovalField: Sendable {
    let end: Offset

    init(end: Offset) { self.end = end }

    /// Returns nil if `data` lacks the field.
    init?(in data: FetchResponse.PartitionData) {
        guard let end = data.tombstoneRemovalEnd else { return nil }
        self.end = Offset(end)
    }
}
