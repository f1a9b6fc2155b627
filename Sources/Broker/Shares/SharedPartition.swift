internal import Coordination
internal import LogStorage
internal import Model
internal import Ports
internal import Replication
internal import Shares
internal import Telemetry
internal import WireMessages

/// The household of a `SharePartition`: one partition that is led here, as one share group has it. Lives on the
/// partition's loop, from the first fetch of a member until the leadership ends, or the last member is gone.
///
/// It has the state read before it gives anything, has changes stored, and wakes who waits.
final class SharedPartition {
    /// After a state that could not be read. Members do not hear of it: their fetches wait, and find nothing.
    static let loadPause = Duration.milliseconds(500)
    /// After a write of which nobody knows whether it was stored.
    static let storePause = Duration.milliseconds(500)
    /// A turn that is not given back is over then.
    static let turnMax = Duration.seconds(5)
    /// How soon records are given out after it is known that nobody else does.
    static let proofMax = Duration.milliseconds(50)

    let group: Identifier
    let partition: Partition
    unowned let shares: ShardShares
    private var shard: Shard { partition.shard }
    private(set) var isEnded = false
    /// The last leadership of this broker in which the state was known here.
    private(set) var leaderEpoch: LeaderEpoch

    /// Nil until the state was read.
    var mind: SharePartition?
    private var isLoading = false
    private var loadAt = Instant.zero
    /// Nothing is stored before then.
    private var storeAt = Instant.zero
    private let begunAt: Instant

    /// Who has fetched, and has not left since.
    private var members: Set<Identifier> = []
    /// Those of them to whom nothing is given before it is known that the state has not been set anew.
    private var newcomers: Set<Identifier> = []
    private var queue = ShareQueue()
    /// Counts what may have made records available.
    private(set) var changes: UInt64 = 0
    private var turn: (number: UInt64, at: Instant)?
    private var turnCount: UInt64 = 0

    private var answers: [Ticket: (ErrorCode) -> Void] = [:]
    private var ticketCount: UInt64 = 0
    private var timer: (id: TimerID, due: Instant)?
    private var proof = Proof.none

    /// Whether somebody else may lead the partition without our knowing, who would give out the same records.
    private enum Proof {
        case none
        case asked
        /// Nobody did a moment ago. It is good for one answer.
        case had(until: Instant)
    }

    init(group: Identifier, _ partition: Partition, _ shares: ShardShares) {
        self.group = group
        self.partition = partition
        self.shares = shares
        begunAt = partition.shard.loop.now
        leaderEpoch = partition.leader?.leaderEpoch ?? .none
    }

    // MARK: Loading

    /// Has the state read, unless it is or was.
    func load() {
        guard mind == nil, !isLoading, !isEnded, let leader = partition.leader,
            shard.loop.now >= loadAt
        else { return }
        isLoading = true
        let request = ReadShareGroupStateRequest(group, about: [partition.key]) { _, part in
            part.leaderEpoch = leader.leaderEpoch.rawValue
        }
        ask(request) { $0.read($1) }
    }

    /// Asks the coordinator of the state about this partition. What it says does not count once this has ended.
    private func ask<Request: ShareStateRequest>(
        _ request: Request, _ body: @escaping (SharedPartition, Request.Result) -> Void
    ) {
        shard.sharePersister.send(request) { [weak self] response in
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
        // Stored before anything is given: the next leader must not begin later.
        store(ShareState(stateEpoch: state.stateEpoch, startOffset: start, batches: []))
    }

    /// Stores where the group begins, and begins there.
    private func store(_ begun: ShareState) {
        write(begun.whole, begun.stateEpoch) { me, error in
            if error == .none { me.begin(with: begun) } else { me.loadFailed(error) }
        }
    }

    /// Less is in the log than is stored. A start goes back only where the state is set up anew; left as it is, it
    /// would hide from the next leader what is written up to there.
    private func set(anew state: ShareState) {
        shard.node.log.warn(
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
        shares.metrics.loaded(took: shard.loop.now - begunAt)
        changed()
        endIfUnused()
    }

    private func loadFailed(_ error: ErrorCode) {
        isLoading = false
        loadAt = shard.loop.now + Self.loadPause
        // Soon over: the group has not set the state up yet, or a new leader does not know where its log ends.
        let isPassing = error == .invalidRequest || error == .offsetNotAvailable
        shard.node.log.write(
            isPassing ? .debug : .warn, "shareStateNotRead", peer: "groups",
            ["group": group, "partition": partition.name, "cause": error])
        guard !members.isEmpty else { return endIfUnused() }
        shard.loop.arm(at: loadAt) { [weak self] in self?.load() }
    }

    /// This broker leads the partition anew. False if another may have led it in between: what is known is old then.
    func leadershipBegan(_ epoch: LeaderEpoch) -> Bool {
        defer { leaderEpoch = epoch }
        return epoch <= leaderEpoch.next
    }

    // MARK: Members

    func has(_ member: Identifier) -> Bool { members.contains(member) }

    /// A member fetches. If it is new, the group may be too: a namesake of the one known here, or one whose offsets
    /// were altered while it had no members.
    func joined(_ member: Identifier) {
        guard members.insert(member).inserted, let epoch = mind?.stateEpoch else { return }
        newcomers.insert(member)
        let request = ReadShareGroupStateSummaryRequest(group, about: [partition.key]) { _, part in
            part.leaderEpoch = -1
        }
        ask(request) { me, found in
            if found.errorCode == .none, found.stateEpoch != epoch { return me.shares.end(me) }
            // If it could not be read, what the member says of its records is fenced at the latest.
            me.newcomers.remove(member)
            me.changed()
        }
    }

    func isUncertain(to member: Identifier) -> Bool { newcomers.contains(member) }

    /// A member's session is over. The last one takes the partition with it, once all is stored.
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

    /// What a member says of its records. `done` is called once, when it counts or does not.
    func acknowledge(
        _ words: ShareAcknowledgement, by member: Identifier, _ done: @escaping (ErrorCode) -> Void
    ) {
        guard mind != nil else { return done(.invalidRecordState) }
        ticketCount += 1
        let ticket = Ticket(ticketCount)
        let isDone: Bool?
        do throws(AcknowledgementRefusal) {
            isDone = try mind?.acknowledge(words, by: member, ticket, now: shard.loop.now)
        } catch {
            return done(error.code)
        }
        shares.metrics.acknowledged(words)
        guard isDone == false else { return done(.none) }
        answers[ticket] = done
        store()
    }

    // MARK: Storing

    func store() {
        guard shard.loop.now >= storeAt, let write = mind?.beginWrite(),
            let epoch = mind?.stateEpoch
        else { return }
        self.write(write, epoch) { $0.stored($1) }
    }

    private func stored(_ error: ErrorCode) {
        let tickets =
            mind?.writeEnded(isStored: error == .none, now: shard.loop.now) ?? []
        for ticket in tickets { answers.removeValue(forKey: ticket)?(Self.told(error)) }
        switch error {
        case .none:
            changed()
            endIfUnused()
        case .coordinatorNotAvailable:
            storeAt = shard.loop.now + Self.storePause
            shard.loop.arm(at: storeAt) { [weak self] in
                guard let self, !self.isEnded else { return }
                self.changed()
                self.endIfUnused()
            }
            changed()
        default: fenced(error)
        }
    }

    /// Another leader has read the state, the group was reset, or is gone: what is known here does not count.
    private func fenced(_ error: ErrorCode) {
        shard.node.log.info(
            "sharePartitionFenced",
            ["group": group, "partition": partition.name, "cause": error])
        shares.end(self)
    }

    /// What a member is told whose words were not stored: of what Kafka's clients know.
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

    // MARK: Standing

    /// Whether records may be given out now: who was replaced would give what others have, or are done with.
    ///
    /// The lease tells; without it a write that changes nothing, which the coordinator refuses who was replaced. So
    /// share groups need no controller.
    func takeProof() -> Bool {
        let now = shard.loop.now
        if shard.node.lease.isHeld(at: now) { return true }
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
                me.proof = .had(until: me.shard.loop.now + Self.proofMax)
                me.logAdvanced()
            case .coordinatorNotAvailable: break
            default: me.fenced(error)
            }
        }
    }

    // MARK: Changes

    /// Something was freed, or the log has more: it is stored, locks are looked after, and who waits is woken.
    func changed() {
        changes += 1
        store()
        armLocks()
        wake()
    }

    /// The log can be read further.
    func logAdvanced() {
        changes += 1
        wake()
    }

    /// Has the next lock's end looked after.
    func armLocks() {
        guard !isEnded, let due = mind?.nextDeadline, due < timer?.due ?? .distantFuture else {
            return
        }
        if let timer { shard.loop.disarm(timer.id) }
        let id = shard.loop.arm(at: due) { [weak self] in self?.timePassed() }
        timer = (id, due)
    }

    private func timePassed() {
        timer = nil
        if mind?.timePassed(now: shard.loop.now) == true { shares.metrics.lockTimedOut() }
        changed()
    }

    var isAcquirable: Bool {
        let end = partition.readableEnd(for: reader)
        return mind?.hasRecords(upTo: end) ?? false
    }

    var reader: FetchReader {
        .consumer(readCommitted: mind?.settings.isReadCommitted ?? false, at: nil)
    }

    /// Parks a fetch: it is woken when there is more than was `seen`.
    func watch(_ watch: ShareWatch, seen: UInt64) {
        guard !isEnded, changes == seen || !isAcquirable else { return watch.fire() }
        queue.add(watch, seen: seen)
    }

    /// Gives the turn to the next who waits, if there is something for it.
    private func wake() {
        guard !queue.isEmpty, !isEnded, isAcquirable else { return }
        if let turn, shard.loop.now - turn.at < Self.turnMax { return }
        guard let next = queue.next(after: changes) else { return }
        turnCount += 1
        turn = (turnCount, shard.loop.now)
        next.fire(ShareTurn(partition: LoopBound(self, on: shard.loop), number: turnCount))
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

    /// The leadership is over, or nobody is left.
    func end() {
        guard !isEnded else { return }
        isEnded = true
        if let timer { shard.loop.disarm(timer.id) }
        timer = nil
        let waiting = answers.sorted { $0.key < $1.key }
        answers = [:]
        for (_, done) in waiting { done(.notLeaderOrFollower) }
        mind = nil
        queue.fireAll()
    }
}

extension ShareState {
    /// Nil if it says what cannot be.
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
