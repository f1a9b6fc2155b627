import Bytes
public import Model

/// The follower's side of replication: handling of Fetch and FetchSnapshot responses.
extension Raft {
    mutating func handleFetchResponse(
        _ response: Response.FetchResponse, to fetch: Request.FetchRequest, from peer: Peer,
        now: Instant, _ effects: inout [Effect]
    ) {
        guard case .follower(let state) = role, fetch.term == term else { return }
        guard peer == .replica(state.leader), response.knownLeader.term == term else { return }
        guard response.error == .none else {
            if response.error == .notLeaderOrFollower || response.error == .brokerNotAvailable {
                handleNotLeaderResponse(now: now)
            }
            return
        }
        guard fetch.offset == log.end, fetch.lastEpoch == log.lastEpoch else { return }
        guard !state.isAppending, state.download == nil else { return }
        // A leader that lacks committed records cannot be followed. The fetch timeout must expire, so that a voter of a
        // recovered quorum replaces a leader that the former voters have elected among themselves.
        if discardsCommittedRecords(response.outcome) {
            withFollowerState { $0.isLeaderRejected = true }
        } else {
            recordLeaderContact(now: now)
        }
        if case .records = response.outcome { checkCaughtUp(to: response.highWatermark, &effects) }
        switch response.outcome {
        case .records(let bytes) where bytes.isEmpty:
            followHighWatermark(response.highWatermark, &effects)
        case .records(let bytes):
            withFollowerState { follower in
                follower.isAppending = true
                follower.reportedHighWatermark = response.highWatermark
            }
            effects.append(.appendFetched(bytes, at: log.end, term: term))
        case .diverging(let end): truncate(towards: end, peer: peer, now: now, &effects)
        case .snapshot(let id): beginDownload(of: id, peer: peer, now: now, &effects)
        }
    }

    private func discardsCommittedRecords(_ outcome: Response.FetchResponse.Outcome) -> Bool {
        switch outcome {
        case .records: false
        case .diverging(let end): log.truncationPoint(end) < committedFloor
        case .snapshot(let id): id.offset < committedFloor
        }
    }

    /// Handles a response from a node that is no longer the leader, because it restarted or is shutting down.
    private mutating func handleNotLeaderResponse(now: Instant) {
        leaderSteppedDown(now: now)
        suspectLeaderFailure(now: now)
    }

    private mutating func recordLeaderContact(now: Instant) {
        discoverySince = nil
        let deadline = now + fetchTimeout
        withFollowerState { follower in
            follower.fetchDeadline = deadline
            follower.hasLeaderContact = true
            follower.suspectsLeaderFailure = false
            follower.isLeaderRejected = false
        }
    }

    /// Lets this follower vote normally if it has caught up, which means that its log is durable up to
    /// `leaderHighWatermark`. Until then, voting is restricted for a new voter and for a voter that has lost log data.
    mutating func checkCaughtUp(to leaderHighWatermark: Offset, _ effects: inout [Effect]) {
        checkNewVoterCaughtUp(to: leaderHighWatermark, &effects)
        checkLostDataRecovered(upTo: leaderHighWatermark, &effects)
    }

    /// Lets a replica that lost log data vote again once its log is durable up to the leader's high watermark.
    ///
    /// After a leader has committed a record of its own term, its high watermark covers every record that was ever
    /// committed (Raft §5.4.2). Reaching the end of a snapshot is not sufficient, because later records may be
    /// committed. The log must be durable, because unsynced records could be lost a second time.
    private mutating func checkLostDataRecovered(
        upTo leaderHighWatermark: Offset, _ effects: inout [Effect]
    ) {
        guard hasLostLogData, leaderHighWatermark <= log.durableEnd, let epoch = log.newestEpoch,
            epoch.epoch.rawValue == term.rawValue, leaderHighWatermark > epoch.offset
        else { return }
        hasLostLogData = false
        effects.append(.lostLogDataRecovered)
    }

    /// Advances the local high watermark to the leader's, capped at the local log end offset.
    mutating func followHighWatermark(_ leaderHighWatermark: Offset, _ effects: inout [Effect]) {
        let reached = min(leaderHighWatermark, log.end)
        guard reached > highWatermark ?? Offset.none else { return }
        highWatermark = reached
        effects.append(.highWatermarkAdvanced(to: reached))
    }

    /// Reports that the fetched batches were corrupt or could not be appended. The driver wrote none of them.
    public mutating func fetchedRecordsRejected(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        guard case .follower(let state) = role else { return }
        withFollowerState { $0.isAppending = false }
        peerRequests.backOff(.replica(state.leader), until: now + configuration.retryBackoff)
        finishEvent(now: now, &effects)
    }

    /// The lowest offset to which the log may be truncated. Records below it are committed or exist only in a snapshot.
    private var committedFloor: Offset {
        max(highWatermark ?? .zero, max(log.start, log.latestSnapshot?.id.offset ?? .zero))
    }

    private mutating func truncate(
        towards end: OffsetAndEpoch, peer: Peer, now: Instant, _ effects: inout [Effect]
    ) {
        let target = log.truncationPoint(end)
        guard target >= committedFloor, target < log.end else {
            // The leader is faulty: it either lacks committed records or reports a divergence where the logs match.
            effects.append(
                .report(
                    .truncationBelowHighWatermark(to: target, highWatermark: committedFloor)))
            peerRequests.backOff(peer, until: now + configuration.retryBackoff)
            return
        }
        log.truncate(to: target)
        effects.append(.truncate(to: target))
    }

    // MARK: Snapshots

    private mutating func beginDownload(
        of id: OffsetAndEpoch, peer: Peer, now: Instant, _ effects: inout [Effect]
    ) {
        guard id.offset > .zero, id.offset >= committedFloor, id.epoch >= .zero,
            id.epoch.rawValue <= term.rawValue
        else {
            effects.append(
                .report(.snapshotBelowHighWatermark(id, highWatermark: committedFloor)))
            peerRequests.backOff(peer, until: now + configuration.retryBackoff)
            return
        }
        withFollowerState { $0.download = Follower.Download(id: id, position: 0) }
        effects.append(.beginSnapshot(id))
    }

    mutating func handleFetchSnapshotResponse(
        _ response: Response.FetchSnapshotResponse, to fetch: Request.FetchSnapshotRequest,
        from peer: Peer, now: Instant, _ effects: inout [Effect]
    ) {
        guard case .follower(let state) = role, fetch.term == term else { return }
        guard peer == .replica(state.leader), response.knownLeader.term == term else { return }
        guard let download = state.download, download.id == fetch.id, !download.isComplete else {
            return
        }
        switch response.error {
        case .none: break
        case .notLeaderOrFollower, .brokerNotAvailable: return handleNotLeaderResponse(now: now)
        case .snapshotNotFound, .positionOutOfRange: return abandonDownload(&effects)
        default: return
        }
        let count = Int64(response.bytes.count)
        guard response.id == download.id, response.position == download.position, count > 0,
            response.size >= count, response.position <= response.size - count
        else {
            peerRequests.backOff(peer, until: now + configuration.retryBackoff)
            return abandonDownload(&effects)
        }
        recordLeaderContact(now: now)
        effects.append(
            .writeSnapshot(download.id, position: download.position, response.bytes))
        let isComplete = response.position + count == response.size
        withFollowerState { follower in
            follower.download?.position += count
            follower.download?.isComplete = isComplete
        }
        if isComplete {
            effects.append(.installSnapshot(download.id, size: response.size))
        }
    }

    private mutating func abandonDownload(_ effects: inout [Effect]) {
        guard case .follower(let state) = role, let download = state.download else { return }
        withFollowerState { $0.download = nil }
        effects.append(.abandonSnapshot(download.id))
    }

    /// Reports that the driver replaced the log with the downloaded snapshot. The log start offset, log end offset and
    /// high watermark all move to the snapshot's end offset.
    public mutating func snapshotInstalled(
        _ snapshot: RaftLogState.Snapshot, membership: SnapshotMembership, now: Instant,
        _ effects: inout [Effect]
    ) {
        defer { assertInvariants() }
        guard case .follower(let state) = role, state.download?.id == snapshot.id else {
            preconditionFailure(
                "no event may occur between the last chunk and the snapshot install")
        }
        precondition(
            snapshot.id.offset >= highWatermark ?? .zero,
            "a snapshot must not end below the high watermark")
        log.reset(at: snapshot, membership: membership)
        withFollowerState { $0.download = nil }
        followHighWatermark(snapshot.id.offset, &effects)
        finishEvent(now: now, &effects)
    }

    /// Reports that the downloaded snapshot was corrupt or did not fit on disk. The driver has deleted the file.
    public mutating func snapshotRejected(now: Instant, _ effects: inout [Effect]) {
        defer { assertInvariants() }
        guard case .follower(let state) = role else { return }
        withFollowerState { $0.download = nil }
        peerRequests.backOff(.replica(state.leader), until: now + configuration.retryBackoff)
        finishEvent(now: now, &effects)
    }
}
