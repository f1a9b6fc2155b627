public import Balancing
internal import Configuration
internal import Metadata
public import Model

/// The result of one round of the balancer.
public struct BalancerRoundReport: Sendable {
    public let state: BalancerState
    /// The number of steps that the round started, and the number of reassignments that it cancelled.
    public let startedCount: Int
    public let cancelledCount: Int
    /// The decommissioned brokers that the round unregistered.
    public let unregisteredBrokers: [BrokerID]
    /// A plan that the driver must compute and pass to `acceptPlan`.
    public let planningJob: BalancerPlanningJob?
    /// The time until the next round, or nil if no round is needed until a broker config changes.
    public let nextRoundDelay: Duration?
}

/// The balancer, which drains brokers, changes replication factors, evens out the brokers and rebuilds the replicas of
/// dead brokers (decision 0119). Its requests and its state are cluster configs, and its moves are reassignments.
extension Controller {
    /// The interval between rounds of the balancer while it has goals.
    private static let balancerRoundInterval = Duration.milliseconds(500)

    /// Returns true if the balancer has goals or has ever stored a state. Otherwise a round would do nothing.
    public var isBalancerInUse: Bool {
        broker.flag("balancer.enable")
            || (BalancerRequests.Key.all + [BalancerState.key]).contains {
                image.clusterConfig($0) != nil
            }
    }

    /// Runs one round of the balancer. Its cost is bounded, and does not grow with the number of partitions.
    ///
    /// - Parameter isPlanning: True while the driver computes a plan. The round then requests no further plan.
    /// - Throws: NOT_CONTROLLER on a standby controller.
    public mutating func runBalancerRound(
        now: Instant, isPlanning: Bool
    ) throws(ControllerError) -> ControllerResult<BalancerRoundReport> {
        // The session is moved into the round and back afterwards, to avoid a copy of its queue.
        guard let session = active?.balancer.take(now: now) else { throw notControllerError }
        var round = makeRound(session, now: now)
        defer { active?.balancer = round.session }
        round.session.update(round.inputs)
        round.run()
        let isMoving = !round.state.moves.isEmpty
        var job: BalancerPlanningJob?
        if round.hasGoals, !isPlanning,
            round.session.needsPlan(isMoving: isMoving, interval: round.settings.interval, now: now)
        {
            let image = round.draft.image
            let own = round.state.moves.filter {
                image.partition($0.key)?.isBeingReassigned(by: $0) == true
            }
            job = BalancerPlanningJob(
                inputs: round.inputs, image: image, defaultMinInSyncReplicas: defaults.minInSync,
                ownReassignments: Set(own.map(\.key)),
                coolingDown: round.session.recentlyMoved(
                    within: round.settings.diskCooldown, now: now))
        }
        let delay = min(Self.balancerRoundInterval, round.settings.interval)
        let report = BalancerRoundReport(
            state: round.state, startedCount: round.startedCount,
            cancelledCount: round.cancelledCount,
            unregisteredBrokers: round.unregisteredBrokers, planningJob: job,
            nextRoundDelay: round.hasGoals || isMoving ? delay : nil)
        return ControllerResult(round.draft.records, report)
    }

    /// Adopts a computed plan, unless the goals or the brokers have changed since it was requested. The plan must have
    /// been requested in this term.
    public mutating func acceptPlan(_ result: BalancerPlanningResult, now: Instant) {
        active?.balancer.accept(result, now: now)
    }

    private func makeRound(_ session: consuming BalancerSession, now: Instant) -> BalancerRound {
        let settings = BalancerSettings(broker)
        let requests = BalancerRequests { image.clusterConfig($0) }
        let state = image.clusterConfig(BalancerState.key).flatMap { BalancerState(json: $0) }
        let inputs = planningInputs(settings, requests, session, now: now)
        return BalancerRound(
            settings: settings, requests: requests, inputs: inputs, now: now, session: session,
            draft: draft, state: state ?? BalancerState())
    }

    private func planningInputs(
        _ settings: BalancerSettings, _ requests: BalancerRequests, _ session: BalancerSession,
        now: Instant
    ) -> PlanningInputs {
        var goals = requests.goals
        goals.rebuildsDeadBrokers = settings.isSelfBalancing
        goals.thresholdPercent = settings.thresholdPercent
        if requests.rebalanceID != nil {
            goals.balance = .always
        } else if settings.isSelfBalancing, now - session.membershipChangedAt >= settings.interval {
            goals.balance = .whenImbalanced
            goals.diskImbalanceMinBytes = settings.diskImbalanceMinBytes
        }
        let timeout = settings.deadBrokerTimeout
        let brokers = session.knownBrokers.map { id in
            ClusterLayout.Broker(
                id: id, rack: image.broker(id)?.rack,
                liveness: session.liveness(of: id, timeout: timeout, now: now),
                isCordoned: image.broker(id)?.hasDirectoryForNewReplicas != true)
        }
        return PlanningInputs(
            goals: goals, rebalanceID: requests.rebalanceID,
            excludedTopics: settings.excludedTopics,
            brokers: brokers,
            livenessOfUnknownBrokers: session.liveness(of: .none, timeout: timeout, now: now))
    }
}

extension BrokerRegistration {
    /// False if all log directories are cordoned or have failed.
    fileprivate var hasDirectoryForNewReplicas: Bool {
        !isFullyCordoned && (!directories.isEmpty || offlineDirectories.isEmpty)
    }
}

extension BalancerSession {
    /// Returns this session and replaces it with an empty session.
    fileprivate mutating func take(now: Instant) -> BalancerSession {
        defer { self = BalancerSession(now: now) }
        return self
    }
}
