internal import Controller
internal import Model
internal import Telemetry

extension ControllerDriver {
    /// Logs the outcome of one of the controller's periodic tasks, such as fencing brokers or balancing leaders.
    func report(_ event: Controller.TimerTaskOutcome) {
        switch event {
        case .nothing, .noOp: break
        case .fenced(let broker):
            metrics.heartbeatTimedOut()
            log.warn(
                "brokerFenced",
                ["broker": broker.rawValue, "cause": controller.fencingCause(of: broker).rawValue])
        case .fencedTogether(let brokers):
            for broker in brokers { report(.fenced(broker)) }
        case .balanced(let elections): log.info("leadersBalanced", ["elections": elections])
        case .electedUncleanly(let elections):
            log.warn("uncleanElections", ["elections": elections])
        case .tokensExpired(let count): log.info("tokensExpired", ["count": count])
        case .deletedTopicsExpired(let count): log.info("deletedTopicsExpired", ["count": count])
        case .undeleted(let name, let newName):
            log.info("topicUndeleted", ["topic": name, "newName": newName])
        case .undeletionFailed(let name, let cause):
            log.warn("undeletionFailed", ["topic": name, "cause": cause])
        }
    }
}
