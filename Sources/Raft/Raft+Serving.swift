import Bytes
public import Model

/// The leader's side of replication: Fetch, FetchSnapshot, high watermark, check-quorum.
extension Raft {
    mutating func fetchRequested(
        _ fetch: Request.FetchRequest, token: RequestToken, now: Instant, wallTime: Timestamp,
        _ effects: inout [Effect]
    ) {
        if let error = errorOfFetch(fetch) {
            effects.append(.reply(token, .fetch(refusal(error))))
            return
        }
        switch log.compare(offset: fetch.offset, epoch: fetch.lastEpoch) {
        case .needsSnapshot(let id):
            heard(from: fetch.replica, now: now)
            effects.append(.reply(token, .fetch(answer(.snapshot(id)))))
        case .diverges(let end):
            heard(from: fetch.replica, now: now)
            effects.append(.reply(token, .fetch(answer(.diverging(end)))))
        case .isPrefix:
            heard(from: fetch.replica, now: now)
            note(fetch, now: now, wallTime: wallTime)
            raiseHighWatermark(&effects)
            answerOrPark(fetch, token: token, now: now, &effects)
        }
    }

    private func errorOfFetch(_ fetch: Request.FetchRequest) -> ErrorCode? {
        guard fetch.offset >= .zero, fetch.lastEpoch >= .zero, fetch.maxWait >= .zero else {
            return .invalidRequest
        }
        guard fetch.lastEpoch.rawValue <= fetch.term.rawValue || fetch.term < .zero else {
            return .invalidRequest
        }
        return errorOfLeaderRequest(term: fetch.term, sender: fetch.replica.id)
    }

    private func answer(_ outcome: Response.FetchResponse.Outcome) -> Response.FetchResponse {
        Response.FetchResponse(
            standing: standing, highWatermark: toldHighWatermark, logStart: log.start,
            outcome: outcome)
    }

    /// The high watermark to report to followers. It is unknown until the leader has committed a record of its own
    /// term.
    private var toldHighWatermark: Offset {
        hasCommittedInTerm ? highWatermark ?? Offset.none : .none
    }

    private mutating func answerOrPark(
        _ fetch: Request.FetchRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        guard case .leader(let state) = role else {
            preconditionFailure("only a leader serves a Fetch")
        }
        let hasRoom = state.parked.count < Limit.parkedFetches
        if hasNews(for: fetch) || fetch.maxWait == .zero || !hasRoom {
            reply(to: fetch, token: token, &effects)
        } else {
            let deadline = now + min(fetch.maxWait, Limit.parkedWait)
            changeLeader {
                $0.parked.append(.init(token: token, request: fetch, deadline: deadline))
            }
        }
    }

    private func hasNews(for fetch: Request.FetchRequest) -> Bool {
        if fetch.offset < log.end { return true }
        guard let known = fetch.highWatermark else { return false }
        return toldHighWatermark > known
    }

    private func reply(
        to fetch: Request.FetchRequest, token: RequestToken, _ effects: inout [Effect]
    ) {
        let answer = answer(.records(.empty))
        guard fetch.offset < log.end else {
            effects.append(.reply(token, .fetch(answer)))
            return
        }
        let maxBytes = max(1, min(fetch.maxBytes, configuration.fetchBytesMax))
        effects.append(
            .replyWithRecords(token, answer, fetch.offset..<log.end, maxBytes: maxBytes))
    }

    /// Completes the delayed fetches that have new data after an append or a high watermark advance.
    private mutating func answerParked(_ effects: inout [Effect]) {
        guard case .leader(let state) = role, !state.parked.isEmpty else { return }
        let parked = state.parked
        changeLeader { $0.parked.removeAll(keepingCapacity: true) }
        for fetch in parked {
            if hasNews(for: fetch.request) {
                reply(to: fetch.request, token: fetch.token, &effects)
            } else {
                changeLeader { $0.parked.append(fetch) }
            }
        }
    }

    mutating func expireParked(now: Instant, _ effects: inout [Effect]) {
        guard case .leader(let state) = role else { return }
        for fetch in state.parked where fetch.deadline <= now {
            reply(to: fetch.request, token: fetch.token, &effects)
        }
        changeLeader { $0.parked.removeAll { $0.deadline <= now } }
    }

    // MARK: Follower progress

    /// Records contact from a voter, and restarts the check-quorum timer once a majority has fetched. Also discards the
    /// progress recorded for the voter's previous directory if its disk was replaced.
    private mutating func heard(from replica: ReplicaKey, now: Instant) {
        guard let voter = voters[replica.id], voter.matches(replica) else { return }
        let needed = voters.majority - (isVoter ? 1 : 0)
        let voters = self.voters
        let hasQuorum = changeLeader { leader in
            // A static voter is identified by its id alone. Progress on its old disk must not count for the new one.
            leader.replicas.removeAll { voter.matches($0.key) && $0.key != replica }
            leader.untold.removeAll { $0 == replica.id }
            if !leader.recentFetchers.contains(replica.id) {
                leader.recentFetchers.append(replica.id)
            }
            let heardFrom = leader.recentFetchers.count(where: { voters[$0] != nil })
            return heardFrom >= needed
        }
        guard hasQuorum else { return }
        if let last = changeLeader({ $0.lastQuorumContact }) {
            backoff.fetchCompleted(delay: now - last - configuration.fetchMaxWait)
        }
        let timeout = checkQuorumTimeout
        changeLeader { leader in
            leader.lastQuorumContact = now
            leader.recentFetchers.removeAll(keepingCapacity: true)
            if leader.checkQuorumDeadline != .distantFuture {
                leader.checkQuorumDeadline = now + timeout
            }
        }
    }

    /// Records a replica's fetch offset as its replication progress. Consumer fetches are ignored.
    private mutating func note(
        _ fetch: Request.FetchRequest, now: Instant, wallTime: Timestamp
    ) {
        guard fetch.replica.id.rawValue >= 0 else { return }
        let leaderEnd = log.end
        let voters = self.voters
        changeLeader { leader in
            leader.forgetSilentObservers(except: voters, now: now)
            guard let at = leader.index(of: fetch.replica) else { return }
            leader.replicas[at].fetched(
                at: fetch.offset, leaderEnd: leaderEnd, now: now, wallTime: wallTime)
        }
    }

    /// Advances the high watermark to the largest offset that is durable on a majority of voters. The leader counts
    /// only up to its own durable end. The high watermark moves only if that commits a record of this term (Raft
    /// §5.4.2).
    mutating func raiseHighWatermark(_ effects: inout [Effect]) {
        guard case .leader(let state) = role, !voters.voters.isEmpty else { return }
        var ends = voters.voters.map { voter in
            voter.matches(key) ? log.durableEnd : state.progress(of: voter)?.logEnd ?? .none
        }
        ends.sort(by: >)
        let candidate = ends[ends.count / 2]
        guard candidate > state.epochStart, candidate > highWatermark ?? Offset.none else { return }
        precondition(candidate <= log.end, "a follower must not be ahead of the leader")
        highWatermark = candidate
        changeLeader { $0.hasCommitted = true }
        effects.append(.highWatermarkAdvanced(to: candidate))
        changeCommitted(&effects)
        answerParked(&effects)
    }

    // MARK: The local log

    /// Reports that the driver appended batches: new records on a leader, or fetched records on a follower.
    public mutating func appended(
        _ run: AppendedRun, now: Instant, _ effects: inout [Effect]
    ) {
        defer { assertInvariants() }
        log.append(run)
        precondition(log.lastEpoch.rawValue <= term.rawValue, "a record's epoch must not exceed the term")
        switch role {
        case .leader:
            precondition(log.lastEpoch.rawValue == term.rawValue, "a leader must append in its own term")
            if !run.voterSets.isEmpty { votersWritten(now: now, &effects) }
            answerParked(&effects)
        case .follower(let state):
            precondition(state.isAppending, "a follower may append only fetched records")
            changeFollower { $0.isAppending = false }
            followHighWatermark(state.toldHighWatermark, &effects)
        case .unattached, .prospective, .candidate, .resigned:
            preconditionFailure("only a leader or a follower can append")
        }
        settle(now: now, &effects)
    }

    /// Reports that the fsync that started with `mark` has completed.
    public mutating func synced(
        _ mark: SyncMark, now: Instant, _ effects: inout [Effect]
    ) {
        defer { assertInvariants() }
        log.synced(mark)
        raiseHighWatermark(&effects)
        settle(now: now, &effects)
    }

    // MARK: Snapshots

    mutating func snapshotRequested(
        _ fetch: Request.FetchSnapshotRequest, token: RequestToken, now: Instant,
        _ effects: inout [Effect]
    ) {
        if let error = errorOfLeaderRequest(term: fetch.term, sender: fetch.replica.id) {
            effects.append(.reply(token, refusal(of: .fetchSnapshot(fetch), error)))
            return
        }
        heard(from: fetch.replica, now: now)
        guard let snapshot = log.snapshots.first(where: { $0.id == fetch.id }) else {
            effects.append(.reply(token, refusal(of: .fetchSnapshot(fetch), .snapshotNotFound)))
            return
        }
        guard fetch.position >= 0, fetch.position < snapshot.bytes else {
            effects.append(
                .reply(token, refusal(of: .fetchSnapshot(fetch), .positionOutOfRange)))
            return
        }
        let count = Int64(max(1, min(fetch.maxBytes, configuration.fetchBytesMax)))
        let end = min(snapshot.bytes, fetch.position + count)
        let answer = Response.FetchSnapshotResponse(
            standing: standing, id: snapshot.id, size: snapshot.bytes, position: fetch.position)
        effects.append(.replyWithSnapshot(token, answer, fetch.position..<end))
    }

    /// Reports that the driver finished writing a snapshot of committed records.
    public mutating func snapshotCreated(_ snapshot: LogShape.Snapshot) {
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

    fileprivate mutating func forgetSilentObservers(except voters: VoterSet, now: Instant) {
        let silentSince = now - Raft.Limit.observerSilence
        replicas.removeAll { $0.lastFetch <= silentSince && !voters.contains($0.key) }
    }
}
