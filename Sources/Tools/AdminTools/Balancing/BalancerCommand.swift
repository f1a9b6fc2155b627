internal import Balancing
internal import ClientRuntime
internal import Model
internal import TextFormats
internal import ToolKit

/// The execution of `cluster drain`, `cluster decommission`, `cluster rebalance` and `topics --alter
/// --replication-factor`. The command plans the operation to show it and to reject it if it is impossible. It then
/// stores a request, which the controller executes, and only watches from there on.
struct BalancerCommand {
    /// Returns the flags that these operations share, for a tool whose `actions` accept them.
    static func flags(with actions: String) -> [Flag] {
        [
            Flag("dry-run", "With \(actions): print the plan and change nothing."),
            Flag(
                "throttle", .value("bytes/s"),
                "With \(actions): the replication rate per broker, or -1 for no limit."),
            Flag("no-wait", "With \(actions): exit once the controller has the request."),
            Flag("cancel", "With \(actions): cancel the operation."),
        ]
    }

    static let flagNames = ["dry-run", "throttle", "no-wait", "cancel"]

    private static let pollInterval = Duration.milliseconds(500)
    /// The number of polls after which a request that is not visible counts as cancelled. Brokers learn of it at
    /// slightly different times, so the limit is higher until the request has been seen once.
    private static let absentPollsMax = (seen: 6, unseen: 60)
    /// The number of polls for which the balancer may be blocked or silent before the command gives up.
    private static let stalledPollsMax = (blocked: 20, silent: 120)

    private let arguments: Arguments
    private let output: ToolOutput
    private var client: BalancerClient
    private var configs: BalancerClient.Snapshot

    /// The rebalance in progress, which a repeated command joins, or nil if there is none.
    var rebalanceID: String? { configs.requests.rebalanceID }

    /// Validates the flags. Call this before connecting to the cluster.
    static func check(_ arguments: Arguments) throws(ToolFailure) {
        for flag in ["dry-run", "throttle"] { try arguments.checkMutuallyExclusive("cancel", flag) }
        if let rate = try arguments.number("throttle"), rate != -1, rate < 1024 {
            throw .usage("The throttle must be at least 1024 bytes per second, or -1 for no limit.")
        }
    }

    init(_ arguments: Arguments, _ admin: Admin, _ output: ToolOutput) async throws(ToolFailure) {
        self.arguments = arguments
        self.output = output
        client = try await BalancerClient(admin)
        configs = try await client.read()
    }

    mutating func run(_ operation: BalancerOperation) async throws(ToolFailure) {
        if arguments.has("cancel") { return try await cancel(operation) }
        let layout = try await client.layout(excluding: configs.excludedTopics)
        let plan = operation.plan(layout, configs)
        if !operation.isRequested(in: configs.requests) { try checkIsPossible(operation, plan) }
        let isDryRun = arguments.has("dry-run")
        if !isDryRun { try await client.checkHasBalancer() }
        if !arguments.isJSON {
            say(BalancerReport.lines(of: plan, in: layout, listsMoves: isDryRun))
        }
        say(BalancerReport.warnings(about: plan, in: layout))
        var status = "planned"
        if !isDryRun {
            try await request(operation)
            status = "started"
            if !arguments.has("no-wait") {
                try await waitUntilComplete(operation)
                say(try await conclusion(of: operation))
                status = "completed"
            }
        }
        if arguments.isJSON {
            output.json(BalancerReport.json(of: plan, in: layout, status: status))
        }
    }

    /// Prints lines at once. With `--json` they go to standard error, because standard output holds one document.
    private func say(_ lines: [String]) {
        if arguments.isJSON { output.diagnostic(lines) } else { output.progress(lines) }
    }

    private func checkIsPossible(_ operation: BalancerOperation, _ plan: BalancingPlan)
        throws(ToolFailure)
    {
        let known = Set(plan.loads.map(\.id))
        if let unknown = operation.brokers.subtracting(known).min() {
            throw .failed(
                "Broker \(unknown.rawValue) is not registered and holds no replicas. The brokers are "
                    + "\(BalancerOperation.list(known)).")
        }
        let canForce = !operation.brokers.isEmpty
        if canForce, arguments.has("force") { return }
        var reasons = plan.obstacles.filter(operation.isPrevented(by:)).map(\.description)
        if canForce, plan.rackRegressions > 0 {
            reasons.append(
                "\(plan.rackRegressions) of the partitions would span fewer racks, because their rack has "
                    + "no other broker for them. Add a broker to that rack.")
        }
        guard !reasons.isEmpty else { return }
        let advice = canForce ? ["To move as many replicas as possible anyway, add --force."] : []
        throw .failed(
            (["The \(operation.name) is not possible."] + reasons + advice).joined(separator: "\n"))
    }

    private func request(_ operation: BalancerOperation) async throws(ToolFailure) {
        if case .replicationFactor = operation {
            try await client.write(operation.cancelChanges(configs.requests))
        }
        let throttle = arguments.value("throttle").map {
            ConfigChange.set(BalancerRequests.Key.throttle, $0)
        }
        try await client.write(operation.requestChanges + [throttle].compactMap(\.self))
        say([
            "The controller executes the \(operation.name), and continues if this command ends. "
                + "To stop it, repeat the command with --cancel."
        ])
    }

    private mutating func cancel(_ operation: BalancerOperation) async throws(ToolFailure) {
        let changes = operation.cancelChanges(configs.requests)
        let hasBalancer = try await client.controllerHasBalancer()
        try await client.write(hasBalancer ? changes : changes.map(configs.resolving))
        if !hasBalancer, configs.state?.moves.contains(where: operation.includes) == true {
            say([
                "The active controller does not run Martlet, so the moves in progress continue and stay throttled."
            ])
        }
        if hasBalancer, !changes.isEmpty, !arguments.has("no-wait") {
            try await waitUntilReverted(operation)
        }
        if arguments.isJSON {
            return output.json(["status": changes.isEmpty ? "notRequested" : "cancelled"])
        }
        say([
            changes.isEmpty
                ? "No such \(operation.name) is in progress."
                : "The \(operation.name) is cancelled. Replicas that have already moved stay where they are."
        ])
    }
}

// MARK: - Progress

extension BalancerCommand {
    private mutating func waitUntilComplete(_ operation: BalancerOperation)
        async throws(ToolFailure)
    {
        var (lastLine, wasSeen, absentPolls, stalledPolls) = ("", false, 0, 0)
        while true {
            await client.admin.sleep(for: Self.pollInterval)
            configs = try await client.read()
            let isRequested = operation.isRequested(in: configs.requests)
            if isSettled(operation), try await isComplete(operation, isRequested: isRequested) {
                return
            }
            wasSeen = wasSeen || isRequested
            absentPolls = isRequested ? 0 : absentPolls + 1
            guard absentPolls < (wasSeen ? Self.absentPollsMax.seen : Self.absentPollsMax.unseen)
            else {
                if try await isComplete(operation, isRequested: false) { return }
                throw .failed("The \(operation.name) was cancelled by another command.")
            }
            let state = configs.state ?? BalancerState()
            stalledPolls = state.phase == .blocked || state.phase == .idle ? stalledPolls + 1 : 0
            try checkIsProgressing(operation, state, stalledPolls: stalledPolls)
            let line = BalancerReport.progress(state)
            if line != lastLine, !line.isEmpty { say([line]) }
            lastLine = line
        }
    }

    /// Waits until the balancer has reverted the moves of a cancelled operation and removed their throttles.
    private mutating func waitUntilReverted(_ operation: BalancerOperation)
        async throws(ToolFailure)
    {
        for _ in 0..<Self.stalledPollsMax.silent {
            await client.admin.sleep(for: Self.pollInterval)
            configs = try await client.read()
            guard operation.cancelChanges(configs.requests).isEmpty else { continue }
            if isSettled(operation) || configs.state?.isSelfBalancing == true { return }
        }
        throw .failed(
            "The request for the \(operation.name) is withdrawn, but the controller has not reverted "
                + "its moves yet. Run cluster balancer-status to see them.")
    }

    private func checkIsProgressing(
        _ operation: BalancerOperation, _ state: BalancerState, stalledPolls: Int
    ) throws(ToolFailure) {
        let remedy = "The request stays in place until you repeat the command with --cancel."
        if state.phase == .blocked, stalledPolls >= Self.stalledPollsMax.blocked {
            throw .failed("The \(operation.name) cannot finish. \(state.detail ?? "") \(remedy)")
        }
        guard stalledPolls < Self.stalledPollsMax.silent else {
            throw .failed(
                "The controller has not started the \(operation.name). Check that the active "
                    + "controller runs Martlet. \(remedy)")
        }
    }

    /// Returns true if the operation has no move in progress, and its throttles are removed or serve other moves.
    private func isSettled(_ operation: BalancerOperation) -> Bool {
        guard let state = configs.state else { return configs.requests.throttle == nil }
        guard !state.moves.contains(where: operation.includes) else { return false }
        return switch state.phase {
        case .idle: configs.requests.throttle == nil
        case .moving: !state.moves.isEmpty
        case .waiting, .blocked: true
        }
    }

    private func isComplete(_ operation: BalancerOperation, isRequested: Bool)
        async throws(ToolFailure) -> Bool
    {
        switch operation {
        case .rebalance(let id): return configs.state?.completedRebalance == id
        case .replicationFactor(let ids, let factor):
            guard !isRequested else { return false }
            let topics = try await client.topics().filter { ids.contains($0.id) }
            guard !topics.isEmpty else {
                throw .failed("The topic was deleted during the \(operation.name).")
            }
            return topics.flatMap(\.partitions).allSatisfy { $0.replicas.count == factor }
        case .drain(let brokers), .decommission(let brokers):
            let partitions = try await client.topics().lazy.flatMap(\.partitions)
            guard partitions.allSatisfy({ brokers.isDisjoint(with: $0.replicas) }) else {
                return false
            }
            guard case .decommission = operation else { return true }
            let registered = try await BalancerClient.registeredBrokers(client.admin)
            return !registered.contains { brokers.contains($0.id) && $0.isFenced }
        }
    }

    private func conclusion(of operation: BalancerOperation) async throws(ToolFailure) -> [String] {
        switch operation {
        case .rebalance, .replicationFactor: return ["The \(operation.name) is complete."]
        case .drain(let brokers):
            return brokers.sorted().map {
                "Broker \($0.rawValue) is drained. It receives no replicas until you repeat the command with --cancel."
            }
        case .decommission(let brokers):
            let running = try await BalancerClient.registeredBrokers(client.admin).map(\.id)
            let voters = try await client.describeQuorum().voters.map(\.id)
            return brokers.sorted().map { id in
                let result =
                    running.contains(id)
                    ? "Broker \(id.rawValue) holds no replicas. Stop it now, and the controller will unregister it."
                    : "Broker \(id.rawValue) holds no replicas and is no longer registered."
                let note =
                    " The node is also a controller. Remove it from the quorum with metadata-quorum remove-controller."
                return result + (voters.contains(id) ? note : "")
            }
        }
    }
}
