package import Model
internal import Ports
package import Replicas
package import Shares

/// A request to one shard to acquire records for a share group member.
struct ShareAcquireRequest: Sendable {
    let member: ShareSessionKey
    /// The options for acquiring records, including the number of records that the member may still acquire.
    var options: ShareAcquireParams
    /// The remaining byte limit of the response.
    var bytesMax: Int
    /// Whether the first batch is sent even if it exceeds `bytesMax` (KIP-74).
    var minOneBatch: Bool
    /// If true, the shard only reports the available bytes and acquires nothing.
    let isMeasuring: Bool
}

/// The result of a share fetch or an acknowledgement for one partition.
package struct SharePartitionResult: Sendable {
    package var error = ErrorCode.none
    /// The current leader, returned with NOT_LEADER_OR_FOLLOWER (KIP-951).
    package var currentLeader: FetchPartitionResult.Leader?
    /// The record batches to return, in offset order.
    var records: [OutgoingChunk] = []
    /// The offset ranges within `records` that the member acquired.
    package var acquired: [AcquiredRecords] = []
    var count = 0
    /// The number of available bytes. Set only for `ShareAcquireRequest.isMeasuring`.
    var availableBytes = 0
    /// The share partition's change count when this result was built. A waiting share fetch is woken only by a later
    /// change.
    var seenChangeCount: UInt64 = 0
    /// True if the scan reached its batch limit without acquiring a record. The fetch should retry immediately.
    var isScanIncomplete = false
    /// True if the member's share session has ended, so that no client waits for the response.
    var isSessionClosed = false
    /// True if the next record was below the log start offset. As in Kafka, the fetch then returns without records.
    var wasOutOfRange = false

    package var recordBytes: Int { records.reduce(0) { $0 + $1.count } }

    package init() {}

    init(rejection: FetchPartitionResult) {
        error = rejection.error
        currentLeader = rejection.currentLeader
    }

    package init(error: ErrorCode) { self.error = error }
}

/// One partition of a share fetch, as sent to the partition's loop.
struct ShareFetchPartitionEntry: Sendable {
    /// The index of this partition among the partitions of the ShareFetch request.
    let index: Int
    let key: PartitionKey
}
