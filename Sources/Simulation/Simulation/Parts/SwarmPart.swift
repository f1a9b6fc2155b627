internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// A workload or a group of faults in a randomized (swarm) simulation. Each run combines the parts that its seed
/// selects.
///
/// The run calls the methods in the order of their declaration. Every method has a default implementation that does
/// nothing.
protocol SwarmPart: AnyObject {
    /// The topics that this component of the simulation uses. The simulation creates these topics before it calls
    /// `start`, and sometimes reassigns their partitions later. For each partition, the simulation checks that
    /// successive leaders serve the same records to consumers.
    var workloads: [Workload] { get }
    /// The topics that a cluster mirror creates during `start`. The simulation run does not create these topics, but
    /// otherwise treats them like the topics in `workloads`.
    var mirroredTopics: [Workload] { get }
    func start()
    /// Performs a random operation of this workload. Called at each step while faults are being injected. This method
    /// must not advance the simulated time.
    func performRandomOperation()
    /// Injects `fault` if this component of the simulation is responsible for that kind of fault. Returns true if the
    /// fault has taken effect.
    func inject(_ fault: Fault) -> Bool
    /// Heals the faults that this part has injected. The simulation calls this method between faults and after the last
    /// fault.
    func heal()
    /// Stops the workload, so that it begins no new operations.
    func stop()
    /// Returns true once all operations of the workload have ended. The simulation calls `stop` first, and then polls
    /// this method.
    func isDone() -> Bool
    /// Checks the results of the workload. The simulation calls this method after all faults have ended and the cluster
    /// is healthy again.
    func verify()
    /// Runs the final checks, which may delete topics or stop nodes.
    func finish()
    /// The features that this component of the simulation has used with an observable effect. The coverage report
    /// counts these features.
    var usedFeatures: [Feature] { get }
}

extension SwarmPart {
    var workloads: [Workload] { [] }
    var mirroredTopics: [Workload] { [] }
    func start() {}
    func performRandomOperation() {}
    func inject(_ fault: Fault) -> Bool { false }
    func heal() {}
    func stop() {}
    func isDone() -> Bool { true }
    func verify() {}
    func finish() {}
    var usedFeatures: [Feature] { [] }
}

extension SimulatedCluster {
    /// The maximum simulated time that a cluster without faults may take to reach an expected state.
    private static let settlingTime = Duration.seconds(90)
    private static let pollInterval = Duration.milliseconds(100)

    var brokers: [SimulatedNode] { nodes.filter(\.role.isBroker) }

    /// True if all nodes serve and all replicas are in sync.
    var isHealthy: Bool { nodes.allSatisfy(\.isServing) && checker.unhealthyReason == nil }

    func pick<Element>(_ elements: [Element]) -> Element {
        elements[randomInt(0...elements.count - 1)]
    }

    func shuffled<Element>(_ elements: [Element]) -> [Element] {
        var remaining = elements
        return elements.map { _ in remaining.remove(at: randomInt(0...remaining.count - 1)) }
    }

    func isChosen(oneIn count: Int) -> Bool { randomInt(1...count) == 1 }

    /// Advances time by a random number of milliseconds.
    func wait(_ milliseconds: ClosedRange<Int>) {
        time.advance(.milliseconds(randomInt(milliseconds)))
    }

    /// Advances time until `condition` is true. If the condition is still false after `settlingTime`, this method
    /// reports a violation of `rule` and returns false. The method also returns false if the simulation has halted.
    @discardableResult
    func expect(_ rule: Invariant, _ cause: @autoclosure () -> String, _ condition: () -> Bool)
        -> Bool
    {
        let deadline = time.now + Self.settlingTime
        while !time.isHalted, time.now < deadline {
            if condition() { return true }
            time.advance(Self.pollInterval)
        }
        if !time.isHalted { checker.report(rule, cause()) }
        return false
    }

    /// Advances time until `condition` is true. Reports a violation of `clusterRecovers` after a timeout.
    @discardableResult
    func waitUntil(_ expectation: String, _ condition: () -> Bool) -> Bool {
        expect(.clusterRecovers, "timed out waiting until \(expectation)", condition)
    }

    /// Starts the nodes that are down, and waits until all replicas are in sync.
    ///
    /// After three seconds, the method stops waiting if a partition cannot get a leader without an operator
    /// (`needsOperator`). The method then returns false, but does not report an invariant violation.
    @discardableResult
    func waitUntilHealthy() -> Bool {
        let decisionTime = time.now + .seconds(3)
        let hasEnded = expect(.clusterRecovers, checker.unhealthyReason ?? "a node does not serve")
        {
            if nodes.contains(where: { !$0.isRunning }) { healAllFaults() }
            return isHealthy || time.now > decisionTime && needsOperator()
        }
        return hasEnded && isHealthy
    }
}
