internal import Bytes
internal import Health
internal import LogStorage
internal import Model
internal import Raft
internal import Records
internal import ServerCore

/// The check that detects when a new quorum has been created with the cluster ID of an earlier quorum
/// (docs/design/quorum.md).
///
/// If all voters are reformatted, the new quorum reuses the offsets and epochs of the earlier quorum. Raft compares
/// only offsets and epochs, so it cannot distinguish the two logs.
///
/// Each log is therefore identified by its *origin*: the checksum of its first batch. That batch contains the time of
/// the first election. Once the batch is committed, a replica sends the origin with each Fetch request. A leader with a
/// different origin rejects the request.
extension RaftDriver {
    /// The number of bytes at the start of the log in which the driver searches for a batch of metadata records.
    private static let originSearchBytes = 16 << 10

    /// Returns the origin of the local log if its first batch is known to be committed, and nil otherwise.
    ///
    /// After a restart, the high watermark is unknown. A batch of metadata records then proves that the first batch is
    /// committed, because a controller writes records only after it has committed its leader change.
    func committedLogOrigin() -> UInt32? {
        if let knownLogOrigin { return knownLogOrigin }
        let batches = leadingBatches()
        if raft.highWatermark ?? .zero > .zero || batches.contains(where: { !$0.isControl }) {
            knownLogOrigin = batches.first?.crc
        }
        return knownLogOrigin
    }

    /// Returns the error response for a Fetch from a replica whose log has a different origin, or nil for any other
    /// request. Only the leader compares origins, because only the leader is certain to have all committed records.
    ///
    /// A leader whose first batch is not committed returns a retriable error. That leader may have been replaced during
    /// a network partition, and its successor may have committed a different first batch in the same cluster.
    func logOriginRejection(of request: Raft.Request) -> Raft.Response? {
        guard case .fetch(let fetch) = request, let origin = fetch.logOrigin, raft.isLeader,
            store.log.logStartOffset == .zero,
            let ownOrigin = committedLogOrigin() ?? leadingBatches().first?.crc, ownOrigin != origin
        else { return nil }
        guard committedLogOrigin() != nil else { return Self.unavailableResponse(of: request) }
        return .fetch(
            .init(error: .inconsistentTopicId, knownLeader: .init(term: .zero, leader: nil)))
    }

    /// Stops the node if the leader has rejected its log. Following that leader would replace the cluster's metadata,
    /// and the node would then discard all of its partitions.
    func stopIfLogOriginRejected(_ response: Raft.Response, by leader: PeerConnection) {
        guard case .fetch = response, response.error == .inconsistentTopicId else { return }
        fail(
            "the quorum leader at \(leader.host):\(leader.port) has a different metadata log with the "
                + "same cluster ID, so the controllers were formatted again. This node has kept its "
                + "metadata. Stop the controllers, and choose a remedy: "
                + [Remedy.recoverFromNewestMetadata, .joinNewCluster].text)
    }

    /// Returns the first batches of the log, or no batches if the log is empty or no longer starts at offset 0.
    private func leadingBatches() -> [RecordBatchView] {
        let log = store.log
        guard log.logStartOffset == .zero, log.logEndOffset > .zero else { return [] }
        do {
            let slice = try log.read(
                from: .zero, upTo: log.logEndOffset, maxBytes: Self.originSearchBytes,
                minOneBatch: true)
            return try MetadataBatchCodec.split(try slice.load())
        } catch {
            fail("the start of the log cannot be read: \(error)")
            return []
        }
    }
}
