package import Model
internal import Ports
package import Replicas
package import Shares

/// A request to one shard to acquire records for a share group member.
struct ShareAsk: Sendable {
    let member: ShareMember
    /// The acquisition options, with the remaining record limit.
    var wish: ShareWish
    /// The remaining byte limit of the response.
    var bytesMax: Int
    /// Whether the first batch is sent even if it exceeds `bytesMax` (KIP-74).
    var takesOversized: Bool
    /// If true, the shard only reports the available bytes and acquires nothing.
    let isWeighing: Bool
}

/// The result of a share fetch or an acknowledgement for one partition.
package struct ShareAnswer: Sendable {
    package var error = ErrorCode.none
    /// The current leader, returned with NOT_LEADER_OR_FOLLOWER (KIP-951).
    package var currentLeader: FetchAnswer.Leader?
    /// Whole batches, in order.
    var records: [OutgoingPiece] = []
    /// The offset ranges within `records` that the member acquired.
    package var acquired: [AcquiredRecords] = []
    var count = 0
    /// The number of available bytes. Set only for `ShareAsk.isWeighing`.
    var weight = 0
    /// The partition's change count when this result was built. Only a later change wakes the fetch.
    var seen: UInt64 = 0
    /// True if the scan reached its batch limit without acquiring a record. The fetch should retry immediately.
    var isUnfinished = false
    /// True if the member's share session has ended, so that no client waits for the response.
    var isPointless = false

    package var recordBytes: Int { records.reduce(0) { $0 + $1.count } }

    package init() {}

    init(refusal: FetchAnswer) {
        error = refusal.error
        currentLeader = refusal.currentLeader
    }

    package init(error: ErrorCode) { self.error = error }
}

/// One partition of a share fetch, as sent to the partition's loop.
struct SharePart: Sendable {
    /// Position among the partitions of the request.
    let index: Int
    let key: PartitionKey
}
