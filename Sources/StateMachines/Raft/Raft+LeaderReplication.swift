import Bytes
public import Model

/// The leader's side of replication: Fetch, FetchSnapshot, high watermark, check-quorum.
extension Raft {
    mutating func handleFetchRequest(
        _ fetch: Request.FetchRequest, token: RequestToken, now: Instant, wallTime: Timestamp,
        _ effects: inout [Effect]
    ) {
        if let error = validateFetch(fetch) {
            effects.append(.reply(token, .fetch(fetchErrorResponse(error))))
            return
        }
        switch log.compare(offset: fetch.offset, epoch: fetch.lastEpoch) {
        case .needsSnapshot(let id):
            recordContact(from: fetch.replica, now: now)
            effects.append(.reply(token, .fetch(fetchResponse(.snapshot(id)))))
        case .diverges(let end):
            recordContact(from: fetch.replica, now: now)
            effects.append(.reply(token, .fetch(fetchResponse(.diverging(end)))))
        case .isPrefix:
            recordContact(from: fetch.replica, now: now)
            recordFetchProgress(fetch, now: now, wallTime: wallTime)
            advanceHighWatermark(&effects)
            respondOrDelay(fetch, token: token, now: now, &effects)
        }
    }

    private func validateFetch(_ fetch: Request.FetchRequest) -> ErrorCode? {
        guard fetch.offset >= .zero, fetch.lastEpoch >= .zero, fetch.maxWait >= .zero else {
            return .invalidRequest
        }
        guard fetch.lastEpoch.rawValue <= fetch.term.rawValue || fetch.term < .zero else {
            return .invalidRequest
        }
        return validateLeaderRequest(term: fetch.term, sender: fetch.replica.id)
    }

    private func fetchResponse(_ outcome: Response.FetchResponse.Outcome) -> Response.FetchResponse
    {
        Response.FetchResponse(
            knownLeader: knownLeader, highWatermark: reportedHighWatermark, logStart: log.start,
            outcome: outcome)
    }

    /// The high watermark to report to followers. It is unknown until the leader has committed a record of its own
    /// term.
    private var reportedHighWatermark: Offset {
        hasCommittedInTerm ? highWatermark ?? Offset.none : .none
    }

    private mutating func respondOrDelay(
        _ fetch: Request.FetchRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        guard case .leader(let state) = role else {
            preconditionFailure("only a leader serves a Fetch")
        }
        let hasCapacity = state.delayedFetches.count < Limit.delayedFetchesMax
        if hasNewData(for: fetch) || fetch.maxWait == .zero || !hasCapacity {
            reply(to: fetch, token: token, &effects)
        } else {
            let deadline = now + min(fetch.maxWait, Limit.fetchDelayMax)
            withLeaderState {
                $0.delayedFetches.append(.init(token: token, request: fetch, deadline: deadline))
            }
        }
    }

    private func hasNewData(for fetch: Request.FetchRequest) -> Bool {
        if fetch.offset < log.end { return true }
        guard let known = fetch.highWatermark else { return false }
        return reportedHighWatermark > known
    }

    private func reply(
        to fetch: Request.FetchRequest, token: RequestToken, _ effects: inout [Effect]
    ) {
        let response = fetchResponse(.records(.empty))
        guard fetch.offset < log.end else {
            effects.append(.reply(token, .fetch(response)))
            return
        }
        let maxBytes = max(1, min(fetch.maxBytes, configuration.fetchBytesMax))
        effects.append(
            .replyWithRecords(token, response, fetch.offset..<log.end, maxBytes: maxBytes))
    }

    /// Completes the delayed fetches that have new data after an append or a high watermark advance.
    private mutating func completeDelayedFetches(_ effects: inout [Effect]) {
        guard case .leader(let state) = role, !state.delayedFetches.isEmpty else { return }
        let delayedFetches = state.delayedFetches
        withLeaderState { $0.delayedFetches.removeAll(keepingCapacity: true) }
        for fetch in delayedFetches {
            if hasNewData(for: fetch.request) {
                reply(to: fetch.request, token: fetch.token, &effects)
            } else {
                withLeaderState { $0.delayedFetches.append(fetch) }
            }
        }
    }

    mutating func expireDelayedFetches(now: Instant, _ effects: inout [Effect]) {
        guard case .leader(let state) = role else { return }
        for fetch in state.delayedFetches where fetch.deadline <= now {
            reply(to: fetch.request, token: fetch.token, &effects)
        }
        withLeaderState { $0.delayedFetches.removeAll { $0.deadline <= now } }
    }

    // MARK: Follower progress

    /// Records contact from a voter, and restarts the check-quorum timer once a majority has fetched. Also discards the
    /// progress recorded for the voter's previous directory if its disk was replaced.
    private mutating func recordContact(from replica: ReplicaKey, now: Instant) {
        guard let voter = voters[replica.id], voter.matches(replica) else { return }
        let needed = voters.majority - (isVoter ? 1 : 0)
        let voters = self.voters
        let hasQuorum = withLeaderState { leader in
            // A static voter is identified by its id alone. Progress on its old disk must not count for the new one.
            leader.replicas.removeAll { voter.matches($0.key) && $0.key != replica }
            leader.unacknowledgedVoters.removeAll { $0 == replica.id }
            if !leader.recentFetchers.contains(replica.id) {
                leader.recentFetchers.append(replica.id)
            }
            let fetcherCount = leader.recentFetchers.count(where: { voters[$0] != nil })
            return fetcherCount >= needed
        }
        guard hasQuorum else { return }
        if let last = withLeaderState({ $0.lastQuorumContact }) {
            backoff.fetchCompleted(delay: now - last - configuration.fetchMaxWait)
        }
        let timeout = checkQuorumTimeout
        withLeaderState { leader in
            leader.lastQuorumContact = now
            leader.recentFetchers.removeAll(keepingCapacity: true)
            if leader.checkQuorumDeadline != .distantFuture {
                leader.checkQuorumDeadline = now + timeout
            }
        }
    }

    /// Records a replica's fetch offset as its replication progress. Consumer fetches are ignored.
    private mutating func recordFetchProgress(
        _ fetch: Request.FetchRequest, now: Instant, wallTime: Timestamp
    ) {
        guard fetch.replica.id.rawValue >= 0 else { return }
        let leaderEnd = log.end
        let voters = self.voters
        withLeaderState { leader in
            leader.removeInactiveObservers(except: voters, now: now)
            guard let at = leader.index(of: fetch.replica) else { return }
            leader.replicas[at].fetched(
                at: fetch.offset, leaderEnd: leaderEnd, now: now, wallTime: wallTime)
        }
    }

    /// Advances the high watermark to the largest offset that is durable on a majority of voters. The leader counts
    /// only up to its own durable end. The high watermark moves only if that commits a record of this term (Raft
    /// §5.4.2).
    mutating func advanceHighWatermark(_ effects: inout [Effect]) {
        guard case .leader(let state) = role, !voters.voters.isEmpty else { return }
        var ends = voters.voters.map { voter in
            voter.matches(key) ? log.durableEnd : state.progress(of: voter)?.logEnd ?? .none
        }
        ends.sort(by: >)
        let candidate = ends[ends.count / 2]
        guard candidate > state.epochStart, candidate > highWatermark ?? Offset.none else { return }
        precondition(candidate <= log.end, "a follower must not be ahead of the leader")
        highWatermark = candidate
        withLeaderState { $0.hasCommitted = true }
        effects.append(.highWatermarkAdvanced(to: candidate))
        completeVoterChangeIfCommitted(&effects)
        checkNewVoterCaughtUp(to: candidate, &effects)
        completeDelayedFetches(&effects)
    }

    // MARK: The local log

    /// Reports that the driver appended batches: new records on a leader, or fetched records on a follower.
    public mutating func appended(
        _ run: AppendedBatches, now: Instant, _ effects: inout [Effect]
    ) {
        defer { assertInvariants() }
        log.append(run)
        precondition(
            log.lastEpoch.rawValue <= term.rawValue, "a record's epoch must not exceed the term")
        switch role {
        case .leader:
            precondition(
                log.lastEpoch.rawValue == term.rawValue, "a leader must append in its own term")
            if !run.voterSets.isEmpty { votersWritten(now: now, &effects) }
            completeDelayedFetches(&effects)
        case .follower(let state):
            precondition(state.isAppending, "a follower may append only fetched records")
            withFollowerState { $0.isAppending = false }
            followHighWatermark(state.reportedHighWatermark, &effects)
        case .unattached, .prospective, .candidate, .resigned:
            preconditionFailure("only a leader or a follower can append")
        }
        finishEvent(now: now, &effects)
    }

    /// Reports that an fsync has completed. `mark` is the log position at which it started.
    public mutating func synced(
        _ mark: SyncMark, now: Instant, _ effects: inout [Effect]
    ) {
        defer { assertInvariants() }
        log.synced(mark)
        advanceHighWatermark(&effects)
        // The followers may have committed the leader's records before the leader's own log was durable.
        if hasCommittedInTerm { checkNewVoterCaughtUp(to: reportedHighWatermark, &effects) }
        // Check whether this follower has now caught up with the leader. If the follower is a new voter or has lost log
        // data, its voting is restricted until that check succeeds.
        //
        // Do not leave the check to the next Fetch response, because an idle leader delays that response. If the leader
        // failed in the meantime, the election would lack this follower's vote.
        if case .follower(let state) = role {
            checkCaughtUp(to: state.reportedHighWatermark, &effects)
        }
        finishEvent(now: now, &effects)
    }

    // MARK: Snapshots

    mutating func handleFetchSnapshotRequest(
        _ fetch: Request.FetchSnapshotRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        if let error = validateLeaderRequest(term: fetch.term, sender: fetch.replica.id) {
            effects.append(.reply(token, errorResponse(to: .fetchSnapshot(fetch), error)))
            return
        }
        recordContact(from: fetch.replica, now: now)
        guard let snapshot = log.snapshots.first(where: { $0.id == fetch.id }) else {
            effects.append(
                .reply(token, errorResponse(to: .fetchSnapshot(fetch), .snapshotNotFound)))
            return
        }
        guard fetch.position >= 0, fetch.position < snapshot.bytes else {
            effects.append(
                .reply(token, errorResponse(to: .fetchSnapshot(fetch), .positionOutOfRange)))
            return
        }
        let count = Int64(max(1, min(fetch.maxBytes, configuration.fetchBytesMax)))
        let end = min(snapshot.bytes, fetch.position + count)
        let response = Response.FetchSnapshotResponse(
            knownLeader: knownLeader, id: snapshot.id, size: snapshot.bytes,
            position: fetch.position)
        effects.append(.replyWithSnapshot(token, response, fetch.position..<end))
    }

    /// Reports that the driver finished writing a snapshot of committed records.
    public mutating func snapshotCreated(_ snapshot: RaftLogState.Snapshot) {
        defer { assertInvariants() }
        precondition(
            snapshot.id.offset <= highWatermark ?? Offset.none,
            "a snapshot must contain only committed records")
        log.addSnapshot(snapshot)
    }

    /// Reports that the driver deleted old snapshots and the log below `start`. `oldest` is the oldest remaining
    /// snapshot.
    public mutating func logStartAdvanced(to start: Offset, oldest: OffsetAndEpoch) {
        defer { assertInvariants() }
        log.advanceStart(to: start, oldest: oldest)
    }
}

extension Leader {
    func progress(of voter: VoterSet.Voter) -> ReplicaProgress? {
        replicas.first { voter.matches($0.key) }
    }

    /// Returns the index of `key` in `replicas`, inserting an entry if needed. Returns nil if the list is full.
    fileprivate mutating func index(of key: ReplicaKey) -> Int? {
        if let at = replicas.firstIndex(where: { $0.key == key }) { return at }
        guard replicas.count < Raft.Limit.observers else { return nil }
        let at = replicas.firstIndex { $0.key.id > key.id } ?? replicas.endIndex
        replicas.insert(ReplicaProgress(key: key), at: at)
        return at
    }

    fileprivate mutating func removeInactiveObservers(except voters: VoterSet, now: Instant) {
        let silentSince = now - Raft.Limit.observerSessionTimeout
        replicas.removeAll { $0.lastFetch <= silentSince && !voters.contains($0.key) }
    }
}
