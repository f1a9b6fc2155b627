internal import Balancing
internal import InternalRecords
internal import Metadata
internal import Model
internal import TextFormats

/// One round of the balancer. A round finishes or cancels the moves in progress, starts further moves, and stores the
/// balancer's state. All records of a round are committed together, so the stored state always matches the
/// reassignments and throttles.
struct BalancerRound {
    let settings: BalancerSettings
    let requests: BalancerRequests
    let inputs: PlanningInputs
    let now: Instant
    var session: BalancerSession
    var draft: MetadataDraft
    var state: BalancerState
    /// The moves that have ended in this round, whose throttles must be removed.
    var endedMoves: [PartitionMove] = []
    var startedCount = 0
    var cancelledCount = 0
    var unregisteredBrokers: [BrokerID] = []

    /// True if an operation is requested or self-balancing is enabled.
    var hasGoals: Bool {
        settings.isSelfBalancing || requests.rebalanceID != nil || !requests.drainedBrokers.isEmpty
            || !requests.replicationFactors.isEmpty
    }

    mutating func run() {
        let stored = state
        settleMoves()
        startMoves()
        completeRequests()
        summarize()
        updateThrottles()
        if state != stored { setClusterConfig(BalancerState.key, to: state.json.text()) }
    }

    /// Sets a config of the cluster-wide broker default, or deletes it if `value` is nil or empty.
    mutating func setClusterConfig(_ name: String, to value: String?) {
        let value = value?.isEmpty == true ? nil : value
        guard draft.image.clusterConfig(name) != value else { return }
        draft.append(.config(ConfigRecord(.broker, "", name, value)))
    }
}

// MARK: - Requests

extension BalancerRound {
    private typealias Key = BalancerRequests.Key

    /// Deletes the requests that the last plan found to be met. A drain request is kept, so that its broker stays
    /// empty.
    private mutating func completeRequests() {
        // An IncrementalAlterConfigs SUBTRACT of the last entry leaves an empty config, which is deleted here.
        for key in Key.all where draft.image.clusterConfig(key) == "" {
            setClusterConfig(key, to: nil)
        }
        guard hasGoals else { return setClusterConfig(Key.throttle, to: nil) }
        guard let outcome = session.outcome else { return }
        let factors = requests.replicationFactors.filter {
            outcome.unfinishedTopics.contains($0.key)
        }
        if factors != requests.replicationFactors {
            setClusterConfig(
                Key.replicationFactors, to: BalancerRequests.text(ofReplicationFactors: factors))
        }
        let isBalanced = !outcome.hasMoves && !outcome.isWaiting && state.moves.isEmpty
        if let id = requests.rebalanceID, isBalanced {
            state.completedRebalance = id
            setClusterConfig(Key.rebalance, to: nil)
        }
        decommission(
            emptyBrokers: requests.decommissionedBrokers.subtracting(outcome.occupiedBrokers))
        if factors.isEmpty, requests.rebalanceID == nil || isBalanced,
            requests.drainedBrokers.isDisjoint(with: outcome.occupiedBrokers)
        {
            setClusterConfig(Key.throttle, to: nil)
        }
    }

    /// Unregisters empty brokers once they have stopped. A broker's ID stays in the drain and decommission requests
    /// until the broker counts as dead, so that a broker that was only restarted does not receive replicas again.
    private mutating func decommission(emptyBrokers: Set<BrokerID>) {
        var gone: Set<BrokerID> = []
        for id in emptyBrokers.sorted() {
            if let registration = draft.image.broker(id) {
                guard registration.isFenced else { continue }
                draft.unregister(registration)
                unregisteredBrokers.append(id)
            } else if inputs.liveness(of: id) == .dead {
                gone.insert(id)
            }
        }
        // Each list is written once, because it can hold thousands of IDs.
        for key in [Key.decommission, Key.drain] where !gone.isEmpty {
            let brokers = BalancerRequests.brokers(in: draft.image.clusterConfig(key))
            guard !brokers.isDisjoint(with: gone) else { continue }
            let remaining = brokers.subtracting(gone).sorted()
            setClusterConfig(key, to: remaining.map { "\($0.rawValue)" }.joined(separator: ","))
        }
    }
}

// MARK: - Progress

extension BalancerRound {
    private mutating func summarize() {
        state.isSelfBalancing = settings.isSelfBalancing
        // The state keeps its previous summary while a plan is being computed.
        if hasGoals, session.outcome == nil { return }
        state.hasSizes = session.outcome?.hasSizes ?? true
        state.pendingMoves = session.queue.count + state.moves.count
        state.pendingBytes = state.moves.reduce(session.queue.bytes) {
            $0 + ($1.addedReplicas.isEmpty ? 0 : $1.bytes)
        }
        (state.phase, state.detail) = phase()
    }

    /// Returns the reason why a move in progress cannot copy data, or nil if no move is stalled.
    private func stalledMove() -> (BalancerState.Phase, detail: String?)? {
        for move in state.moves where draft.image.partition(move.key)?.leader == nil {
            guard let topic = draft.image.topic(move.key.topicID) else { continue }
            let name = TopicPartition(topic.name, move.key.partition)
            let mayReturn = move.from.contains { inputs.liveness(of: $0) == .offline }
            return (
                mayReturn ? .waiting : .blocked,
                "Partition \(name) has no leader to copy from. Start one of its replicas."
            )
        }
        for move in state.moves {
            guard let broker = move.addedReplicas.first(where: { !draft.isActive($0) }) else {
                continue
            }
            return (
                .waiting,
                "Broker \(broker.rawValue) is offline and cannot receive its replicas. They go to "
                    + "other brokers after balancer.dead.broker.timeout.ms."
            )
        }
        return nil
    }

    private func phase() -> (BalancerState.Phase, detail: String?) {
        if let stalled = stalledMove() { return stalled }
        if !state.moves.isEmpty || startedCount > 0 { return (.moving, nil) }
        if let move = session.queue.firstPostponed, let topic = draft.image.topic(move.key.topicID)
        {
            let name = TopicPartition(topic.name, move.key.partition)
            return (.waiting, "Partition \(name) can move when its replicas are in sync.")
        }
        guard let outcome = session.outcome else { return (.idle, nil) }
        if outcome.hasMoves { return (.moving, nil) }
        if let obstacle = outcome.obstacles.first(where: { !$0.isTransient })
            ?? outcome.obstacles.first
        {
            return (obstacle.isTransient ? .waiting : .blocked, obstacle.description)
        }
        if let name = outcome.manualReassignment {
            return (
                .waiting, "Balancing continues after the manual reassignment of partition \(name)."
            )
        }
        return (.idle, nil)
    }
}
