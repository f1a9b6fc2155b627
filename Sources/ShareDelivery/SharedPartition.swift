internal import Coordination
internal import Coordinators
internal import LogStorage
internal import Model
internal import Ports
internal import Replicas
internal import Replication
internal import ServerCore
internal import Shares
internal import Telemetry
internal import WireMessages

/// The driver of a `SharePartition` state machine: one share group's delivery state for a partition that this broker
/// leads. It exists on the partition's loop from the first fetch until leadership ends or the last member leaves.
///
/// The driver loads the state before it acquires any records, persists changes, and wakes parked fetches.
final class SharedPartition {
    /// The backoff after the state could not be loaded. Members see no error; their fetches wait and return no records.
    static let loadPause = Duration.milliseconds(500)
    /// The backoff after a state write with an unknown outcome.
    static let storePause = Duration.milliseconds(500)
    /// The timeout of a `ShareTurn` that is never released.
    static let turnMax = Duration.seconds(5)
    /// How long a leadership confirmation from the share coordinator remains valid.
    static let proofMax = Duration.milliseconds(50)

    let group: Identifier
    let partition: Partition
    unowned let shares: ShardShares
    private var context: ShardContext { partition.context }
    private(set) var isEnded = false
    /// The latest leader epoch of this broker for which the in-memory state is valid.
    private(set) var leaderEpoch: LeaderEpoch

    /// The state machine, or nil until the state is loaded.
    var mind: SharePartition?
    private var isLoading = false
    private var loadAt = Instant.zero
    /// The earliest time of the next state write.
    private var storeAt = Instant.zero
    private let begunAt: Instant

    /// The members that have fetched and have not left.
    private var members: Set<Identifier> = []
    /// The new members. They acquire no records until the coordinator confirms that the state epoch is unchanged.
    private var newcomers: Set<Identifier> = []
    private var queue = ShareQueue()
    /// A counter of the events that may have made records available.
    private(set) var changes: UInt64 = 0
    private var turn: (number: UInt64, at: Instant)?
    private var turnCount: UInt64 = 0

    private var answers: [Ticket: (ErrorCode) -> Void] = [:]
    private var ticketCount: UInt64 = 0
    private var timer: (id: TimerID, due: Instant)?
    private var proof = Proof.none

    /// The progress of a leadership confirmation, which rules out that a newer leader delivers the same records.
    private enum Proof {
        case none
        case asked
        /// Leadership was just confirmed. The confirmation is valid for one response.
        case had(until: Instant)
    }

    init(group: Identifier, _ partition: Partition, _ shares: ShardShares) {
        self.group = group
        self.partition = partition
        self.shares = shares
        begunAt = partition.context.loop.now
        leaderEpoch = partition.leader?.leaderEpoch ?? .none
    }

    // MARK: Loading

    /// Starts to load the state from the share coordinator, unless it is loaded or loading.
    func load() {
        guard mind == nil, !isLoading, !isEnded, let leader = partition.leader,
            context.loop.now >= loadAt
        else { return }
        isLoading = true
        let request = ReadShareGroupStateRequest(group, about: [partition.key]) { _, part in
            part.leaderEpoch = leader.leaderEpoch.rawValue
        }
        ask(request) { $0.read($1) }
    }

    /// Sends a request for this partition to the share coordinator. The response is ignored after `end()`.
    private func ask<Request: ShareStateRequest>(
        _ request: Request, _ body: @escaping (SharedPartition, Request.Result) -> Void
    ) {
        shares.sharePersister.send(request) { [weak self] response in
            guard let self, !self.isEnded, let result = response.results.first?.partitions.first
            else { return }
            body(self, result)
        }
    }

    private func read(_ result: ReadShareGroupStateResponse.PartitionResult) {
        guard result.errorCode == .none else { return loadFailed(result.errorCode) }
        guard let state = ShareState(result) else { return loadFailed(.corruptMessage) }
        if let cut = state.cut(at: partition.log.logEndOffset) { return set(anew: cut) }
        guard state.startOffset == .none else { return begin(with: state) }
        guard let start = partition.beginning(shares.settings(of: group).beginning) else {
            return loadFailed(.offsetNotAvailable)
        }
        // Persist the start offset before any delivery, so that the next leader cannot choose a later one.
        store(ShareState(stateEpoch: state.stateEpoch, startOffset: start, batches: []))
    }

    /// Persists the initial state and then starts from it.
    private func store(_ begun: ShareState) {
        write(begun.whole, begun.stateEpoch) { me, error in
            if error == .none { me.begin(with: begun) } else { me.loadFailed(error) }
        }
    }

    /// Reinitializes persisted state that extends beyond the log end. Only initialization can move the start offset
    /// back. Without it, the next leader would skip the new records below the old start offset.
    private func set(anew state: ShareState) {
        context.node.log.warn(
            "shareStateBeyondLog",
            ["group": group, "partition": partition.name, "end": state.startOffset.rawValue])
        let request = InitializeShareGroupStateRequest(group, about: [partition.key]) { _, part in
            part.stateEpoch = state.stateEpoch
            part.startOffset = state.startOffset.rawValue
        }
        ask(request) { me, result in
            guard result.errorCode == .none else { return me.loadFailed(result.errorCode) }
            me.store(state)
        }
    }

    private func begin(with state: ShareState) {
        let log = partition.log
        do throws(ShareStateFault) {
            mind = try SharePartition(
                state, log: log.logStartOffset...log.logEndOffset,
                settings: shares.settings(of: group))
        } catch {
            return loadFailed(.corruptMessage)
        }
        isLoading = false
        shares.metrics.loaded(took: context.loop.now - begunAt)
        changed()
        endIfUnused()
    }

    private func loadFailed(_ error: ErrorCode) {
        isLoading = false
        loadAt = context.loop.now + Self.loadPause
        // These errors are transient: the group has not initialized the state yet, or a new leader's high watermark is
        // not current.
        let isPassing = error == .invalidRequest || error == .offsetNotAvailable
        context.node.log.write(
            isPassing ? .debug : .warn, "shareStateLoadFailed", peer: "groups",
            ["group": group, "partition": partition.name, "cause": error])
        guard !members.isEmpty else { return endIfUnused() }
        context.loop.arm(at: loadAt) { [weak self] in self?.load() }
    }

    /// Handles a new leader epoch on this broker. Returns false if another broker may have led in between, which makes
    /// the in-memory state stale.
    func leadershipBegan(_ epoch: LeaderEpoch) -> Bool {
        defer { leaderEpoch = epoch }
        return epoch <= leaderEpoch.next
    }

    // MARK: Members

    func has(_ member: Identifier) -> Bool { members.contains(member) }

    /// Registers a fetching member. For a new member, checks the state epoch, because the group may have been recreated
    /// or its offsets altered while it was empty.
    func joined(_ member: Identifier) {
        guard members.insert(member).inserted, let epoch = mind?.stateEpoch else { return }
        newcomers.insert(member)
        let request = ReadShareGroupStateSummaryRequest(group, about: [partition.key]) { _, part in
            part.leaderEpoch = -1
        }
        ask(request) { me, found in
            if found.errorCode == .none, found.stateEpoch != epoch { return me.shares.end(me) }
            // If the read failed, a stale state epoch is still fenced when the member's acknowledgements are written.
            me.newcomers.remove(member)
            me.changed()
        }
    }

    func isUncertain(to member: Identifier) -> Bool { newcomers.contains(member) }

    /// Removes a member whose session has ended. Once no member is left and all writes are done, the share partition
    /// closes.
    func left(_ member: Identifier) {
        members.remove(member)
        newcomers.remove(member)
        mind?.memberLeft(member)
        changed()
        endIfUnused()
    }

    private func endIfUnused() {
        guard members.isEmpty, !isLoading, mind?.isStoring != true else { return }
        shares.end(self)
    }

    /// Applies a member's acknowledgements. `done` is called once, when they have taken effect or failed.
    func acknowledge(
        _ words: ShareAcknowledgement, by member: Identifier, _ done: @escaping (ErrorCode) -> Void
    ) {
        guard mind != nil else { return done(.invalidRecordState) }
        ticketCount += 1
        let ticket = Ticket(ticketCount)
        let isDone: Bool?
        do throws(AcknowledgementRefusal) {
            isDone = try mind?.acknowledge(words, by: member, ticket, now: context.loop.now)
        } catch {
            return done(error.code)
        }
        shares.metrics.acknowledged(words)
        guard isDone == false else { return done(.none) }
        answers[ticket] = done
        store()
    }

    // MARK: Persistence

    func store() {
        guard context.loop.now >= storeAt, let write = mind?.beginWrite(),
            let epoch = mind?.stateEpoch
        else { return }
        self.write(write, epoch) { $0.stored($1) }
    }

    private func stored(_ error: ErrorCode) {
        let tickets =
            mind?.writeEnded(isStored: error == .none, now: context.loop.now) ?? []
        for ticket in tickets { answers.removeValue(forKey: ticket)?(Self.told(error)) }
        switch error {
        case .none:
            changed()
            endIfUnused()
        case .coordinatorNotAvailable:
            storeAt = context.loop.now + Self.storePause
            context.loop.arm(at: storeAt) { [weak self] in
                guard let self, !self.isEnded else { return }
                self.changed()
                self.endIfUnused()
            }
            changed()
        default: fenced(error)
        }
    }

    /// Discards the in-memory state because a newer leader has read the state, or the group was reset or deleted.
    private func fenced(_ error: ErrorCode) {
        context.node.log.info(
            "sharePartitionFenced",
            ["group": group, "partition": partition.name, "cause": error])
        shares.end(self)
    }

    /// Maps the error of a failed state write to an acknowledgement error that Kafka clients handle.
    private static func told(_ error: ErrorCode) -> ErrorCode {
        switch error {
        case .fencedLeaderEpoch, .fencedStateEpoch: .notLeaderOrFollower
        case .invalidRequest: .invalidRecordState
        default: error
        }
    }

    private func write(
        _ write: ShareWrite, _ stateEpoch: Int32,
        _ done: @escaping (SharedPartition, ErrorCode) -> Void
    ) {
        let leaderEpoch = partition.leader?.leaderEpoch.rawValue ?? -1
        let request = WriteShareGroupStateRequest(group, about: [partition.key]) { _, part in
            part.stateEpoch = stateEpoch
            part.leaderEpoch = leaderEpoch
            part.startOffset = write.startOffset.rawValue
            part.deliveryCompleteCount = Int32(clamping: write.finishedCount)
            part.stateBatches = write.batches.map { batch in
                .init(
                    firstOffset: batch.first.rawValue, lastOffset: batch.end.rawValue - 1,
                    deliveryState: batch.outcome.rawValue, deliveryCount: batch.deliveries)
            }
        }
        ask(request) { done($0, $1.errorCode) }
    }

    // MARK: Leadership confirmation

    /// Returns true if records may be acquired now. A replaced leader would deliver records that other members have
    /// acquired or completed.
    ///
    /// The broker's lease is sufficient. Without it, this method sends an empty state write, which the coordinator
    /// rejects if the leader was replaced. Share groups therefore keep working without a controller.
    func takeProof() -> Bool {
        let now = context.loop.now
        if context.node.lease.isHeld(at: now) { return true }
        if case .had(let end) = proof, now < end {
            proof = .none
            return true
        }
        askForProof()
        return false
    }

    private func askForProof() {
        if case .asked = proof { return }
        guard let epoch = mind?.stateEpoch else { return }
        proof = .asked
        write(ShareWrite(startOffset: .none, finishedCount: -1, batches: []), epoch) { me, error in
            me.proof = .none
            switch error {
            case .none:
                me.proof = .had(until: me.context.loop.now + Self.proofMax)
                me.logAdvanced()
            case .coordinatorNotAvailable: break
            default: me.fenced(error)
            }
        }
    }

    // MARK: Changes

    /// Persists pending changes, schedules lock timeouts and wakes parked fetches after records became available.
    func changed() {
        changes += 1
        store()
        armLocks()
        wake()
    }

    /// Wakes parked fetches after the readable end of the log has advanced.
    func logAdvanced() {
        changes += 1
        wake()
    }

    /// Schedules the timer for the next acquisition lock timeout.
    func armLocks() {
        guard !isEnded, let due = mind?.nextDeadline, due < timer?.due ?? .distantFuture else {
            return
        }
        if let timer { context.loop.disarm(timer.id) }
        let id = context.loop.arm(at: due) { [weak self] in self?.timePassed() }
        timer = (id, due)
    }

    private func timePassed() {
        timer = nil
        if mind?.timePassed(now: context.loop.now) == true { shares.metrics.lockTimedOut() }
        changed()
    }

    var isAcquirable: Bool {
        let end = partition.readableEnd(for: reader)
        return mind?.hasRecords(upTo: end) ?? false
    }

    var reader: FetchReader {
        .consumer(readCommitted: mind?.settings.isReadCommitted ?? false, at: nil)
    }

    /// Parks a fetch until records are available and the change count differs from `seen`.
    func watch(_ watch: ShareWatch, seen: UInt64) {
        guard !isEnded, changes == seen || !isAcquirable else { return watch.fire() }
        queue.add(watch, seen: seen)
    }

    /// Wakes the next parked fetch if records are available and no other fetch holds the turn.
    private func wake() {
        guard !queue.isEmpty, !isEnded, isAcquirable else { return }
        if let turn, context.loop.now - turn.at < Self.turnMax { return }
        guard let next = queue.next(after: changes) else { return }
        turnCount += 1
        turn = (turnCount, context.loop.now)
        next.fire(ShareTurn(partition: LoopBound(self, on: context.loop), number: turnCount))
    }

    func turnEnded(_ number: UInt64) {
        guard turn?.number == number else { return }
        turn = nil
        wake()
    }

    func settingsChanged(_ settings: ShareSettings) {
        mind?.settings = settings
        changed()
    }

    /// Closes the share partition after leadership is lost or the last member has left.
    func end() {
        guard !isEnded else { return }
        isEnded = true
        if let timer { context.loop.disarm(timer.id) }
        timer = nil
        let waiting = answers.sorted { $0.key < $1.key }
        answers = [:]
        for (_, done) in waiting { done(.notLeaderOrFollower) }
        mind = nil
        queue.fireAll()
    }
}

extension ShareState {
    /// Converts a ReadShareGroupState result. Returns nil if it contains an invalid batch.
    init?(_ result: ReadShareGroupStateResponse.PartitionResult) {
        var batches: [StateBatch] = []
        for batch in result.stateBatches {
            guard let outcome = DeliveryOutcome(rawValue: batch.deliveryState),
                batch.firstOffset >= 0, batch.lastOffset >= batch.firstOffset,
                batch.lastOffset < .max
            else { return nil }
            batches.append(
                StateBatch(
                    Offset(batch.firstOffset)..<Offset(batch.lastOffset + 1), outcome,
                    deliveries: batch.deliveryCount))
        }
        self.init(
            stateEpoch: result.stateEpoch, startOffset: Offset(result.startOffset),
            batches: batches)
    }
}

extension SharedPartition: PartitionReader {
    func leaderEpochChanged(to epoch: LeaderEpoch) {
        if !leadershipBegan(epoch) { shares.end(self) }
    }

    func leadershipEnded() { shares.end(self) }
}
