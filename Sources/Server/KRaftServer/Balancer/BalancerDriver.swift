internal import Balancing
internal import Configuration
internal import Controller
package import InternalRecords
internal import Metadata
internal import Model
internal import Ports
package import ServerCore
internal import Telemetry

/// The driver of the controller's balancer. The driver runs the balancer's rounds on the metadata loop, and computes
/// plans on a separate thread, so that planning never delays heartbeats or elections. Use the driver only on the
/// metadata loop.
///
/// The driver sets no timer while the balancer has no goals.
package final class BalancerDriver {
    /// The delay before a round is repeated after its records could not be written.
    private static let retryBackoff = Duration.seconds(1)

    private let node: Node
    private let controller: ControllerDriver
    private let log: Log
    private let pendingMoves: Gauge
    private let movesInFlight: Gauge
    private let isBlocked: Gauge
    /// The thread that computes plans. It starts on first use.
    private var planner: (any Flusher)?
    private var isPlanning = false
    /// The number of times that the controller has become active. A plan from an earlier activation is discarded.
    private var activation = 0
    private var timer: TimerID?
    private var reportedState = BalancerState()

    private var loop: any EventLoop { controller.loop }

    package init(node: Node, controller: ControllerDriver) {
        self.node = node
        self.controller = controller
        log = node.logging.log("balancer")
        pendingMoves = node.metrics.gauge(MetricCatalog.balancerPendingMoves)
        movesInFlight = node.metrics.gauge(MetricCatalog.balancerMovesInFlight)
        isBlocked = node.metrics.gauge(MetricCatalog.balancerBlocked)
        report(reportedState)
    }

    /// Starts the balancer when this controller becomes active, to continue the previous controller's work.
    package func controllerActivated() {
        activation += 1
        wake()
    }

    /// Wakes the balancer if the committed records change a broker config.
    package func committed(_ records: [MetadataRecord]) {
        guard timer == nil, controller.isActive else { return }
        for case .config(let record) in records
        where record.resourceType == ConfigResourceKind.broker.rawValue {
            return wake()
        }
    }

    private func wake() {
        if controller.isActive, controller.isBalancerInUse { scheduleRound(after: .zero) }
    }

    private func scheduleRound(after delay: Duration) {
        if let timer { loop.cancelTimer(timer) }
        timer = loop.scheduleTimer(at: loop.now + delay) { [weak self] in self?.runRound() }
    }

    private func runRound() {
        timer = nil
        guard controller.isActive else { return report(BalancerState()) }
        let round: BalancerRoundReport
        do throws(ControllerError) {
            round = try controller.executeWithoutResponse {
                controller, now throws(ControllerError) in
                try controller.runBalancerRound(now: now, isPlanning: isPlanning)
            }
        } catch {
            log.warn("balancerRoundFailed", ["cause": error.message ?? error.code.name])
            return scheduleRound(after: Self.retryBackoff)
        }
        if round.startedCount + round.cancelledCount > 0 {
            log.info(
                "balancerMoves",
                [
                    "started": round.startedCount, "cancelled": round.cancelledCount,
                    "pending": round.state.pendingMoves,
                ])
        }
        for broker in round.unregisteredBrokers {
            log.info("brokerDecommissioned", ["broker": broker.rawValue])
        }
        report(round.state)
        if let delay = round.nextRoundDelay { scheduleRound(after: delay) }
        if let job = round.planningJob { plan(job) }
    }

    private func report(_ state: BalancerState) {
        pendingMoves.set(Int64(state.pendingMoves))
        movesInFlight.set(Int64(state.moves.count))
        isBlocked.set(state.phase == .blocked ? 1 : 0)
        if let detail = state.detail, detail != reportedState.detail {
            if state.phase == .blocked {
                log.warn("balancerBlocked", ["cause": detail])
            } else {
                log.info("balancerWaiting", ["cause": detail])
            }
        }
        reportedState = state
    }

    // MARK: Planning

    private func plan(_ job: BalancerPlanningJob) {
        isPlanning = true
        let planner =
            planner ?? node.world.fileSystem.makeFlusher(for: node.configuration.metadataDirectory)
        self.planner = planner
        let (me, activation) = (LoopBound(self, on: loop), activation)
        DiskUsageQuery.run(of: job.onlineBrokers, node: node, log: log) { responses in
            planner.perform {
                let result = job.run(with: responses.usage(), isComplete: responses.isComplete)
                me.post { $0.planned(result, in: activation) }
            }
        }
    }

    private func planned(_ result: BalancerPlanningResult, in activation: Int) {
        isPlanning = false
        guard activation == self.activation, controller.isActive else { return }
        if result.moveCount > 0 {
            log.info("balancerPlanned", ["moves": result.moveCount, "bytes": result.bytes])
        }
        controller.acceptPlan(result)
    }
}
