internal import Bytes
internal import Configuration
internal import LogStorage
internal import Model
internal import Ports
internal import RemoteLogMetadata
internal import Replicas
internal import Replication
internal import ServerCore
internal import Wire
internal import WireMessages

/// One attempt to restart a follower's log at the end of a remote segment (Kafka's `TierStateMachine`). Confined to the
/// partition's loop.
///
/// The follower requests the start of its leader's local log. It chooses a segment that ends there or later, confirms
/// that the leader's log contains the segment, and loads the leader epochs and the producer state from the segment.
struct FollowerStart {
    private static let requestTimeout = Duration.seconds(30)
    /// The maximum number of segments that one attempt checks against the leader's log. The first segment matches
    /// unless there was an unclean election.
    private static let candidatesMax = 16

    let partition: Partition
    /// The leader's log start offset.
    let leaderStart: Offset
    let leader: PeerConnection
    let service: RemoteLogService
    /// Returns false once the leader epoch has ended.
    let isWanted: () -> Bool
    /// Called once. It receives nil if the log has restarted or the attempt is no longer wanted.
    let completion: (RemoteLogFailure?) -> Void

    private var context: ShardContext { partition.context }

    /// Returns true if the replica may skip the segments that its leader has uploaded but still keeps (KIP-1023).
    static func maySkipUploadedRecords(_ partition: Partition) -> Bool {
        partition.log.logStartOffset == partition.log.logEndOffset
            && partition.context.brokerSettings.flag("follower.fetch.last.tiered.offset.enable")
    }

    func run() {
        let skipsUploaded = Self.maySkipUploadedRecords(partition)
        var lookup = ListOffsetsRequest.ListOffsetsPartition()
        lookup.partitionIndex = partition.key.partition
        lookup.currentLeaderEpoch = partition.assigned.leaderEpoch.rawValue
        lookup.timestamp =
            skipsUploaded
            ? OffsetLookup.SpecialTimestamp.earliestPendingUpload
            : OffsetLookup.SpecialTimestamp.earliestLocal
        var request = ListOffsetsRequest()
        request.replicaID = context.nodeID.rawValue
        request.topics = [.init(name: partition.name.topic, partitions: [lookup])]
        leader.send(
            request, versions: skipsUploaded ? 11...11 : 8...9, timeout: Self.requestTimeout
        ) {
            result in
            guard case .success(let response) = result,
                let found = response.topics.first?.partitions.first, found.errorCode == .none,
                found.offset >= 0
            else { return fail("The leader did not report the start of its local log.") }
            guard Offset(found.offset) > max(partition.log.logEndOffset, leaderStart) else {
                return completion(nil)
            }
            findSegment(reaching: Offset(found.offset))
        }
    }

    private func fail(_ reason: String) {
        completion(isWanted() ? RemoteLogFailure(.metadata, reason) : nil)
    }

    private func findSegment(reaching offset: Offset) {
        service.metadata.catchUp(partition.key, in: context) { failure in
            guard failure == nil, isWanted() else { return completion(failure) }
            let candidates = service.metadata[partition.key]?.followerStarts(
                atOrAbove: offset, countMax: Self.candidatesMax)
            confirm((candidates ?? [])[...], reaching: offset)
        }
    }

    /// Finds the first segment whose last record has the same epoch in the leader's log. All records of that segment
    /// then match the leader's log.
    private func confirm(_ candidates: ArraySlice<RemoteSegmentMetadata>, reaching offset: Offset) {
        guard let segment = candidates.first, isWanted() else {
            return fail("No remote segment of the leader's log reaches offset \(offset.rawValue).")
        }
        var lookup = OffsetForLeaderEpochRequest.OffsetForLeaderPartition()
        lookup.partition = partition.key.partition
        lookup.currentLeaderEpoch = partition.assigned.leaderEpoch.rawValue
        lookup.leaderEpoch = segment.lastEpoch.rawValue
        var request = OffsetForLeaderEpochRequest()
        request.replicaID = context.nodeID.rawValue
        request.topics = [.init(topic: partition.name.topic, partitions: [lookup])]
        leader.send(request, versions: 3...4, timeout: Self.requestTimeout) { result in
            guard case .success(let response) = result,
                let end = response.topics.first?.partitions.first, end.errorCode == .none
            else { return fail("The leader did not report the end of a leader epoch.") }
            if end.leaderEpoch == segment.lastEpoch.rawValue,
                end.endOffset > segment.endOffset.rawValue
            {
                SegmentStateDownload(
                    segment: segment, partition: partition, service: service, isWanted: isWanted,
                    completion: completion
                ).restartLog(startingAt: max(leaderStart, .zero))
            } else {
                confirm(candidates.dropFirst(), reaching: offset)
            }
        }
    }
}
