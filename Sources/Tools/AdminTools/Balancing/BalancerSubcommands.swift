internal import Balancing
internal import ClientRuntime
internal import Model
internal import TextFormats
internal import ToolKit

/// The subcommands of `martlet cluster` that use the balancer.
enum BalancerSubcommands {
    static let operations = ["drain", "decommission", "rebalance"]
    static let status = "balancer-status"

    static func run(_ word: String, _ arguments: Arguments, on host: ToolContext)
        async throws(ToolFailure)
    {
        try BalancerCommand.check(arguments)
        guard !arguments.has("bootstrap-controller") else {
            throw .usage("\(word) needs the brokers' partition sizes. Use --bootstrap-server.")
        }
        let takesBrokers = word == "drain" || word == "decommission"
        if !takesBrokers, let flag = ["id", "force"].first(where: arguments.has) {
            throw .usage("Option --\(flag) cannot be used with \(word).")
        }
        let brokers = takesBrokers ? try brokers(arguments) : []
        let admin = try await host.admin(arguments)
        if word == status {
            try await printStatus(admin, host.output, isJSON: arguments.isJSON)
        } else {
            var command = try await BalancerCommand(arguments, admin, host.output)
            let newID = String(await admin.wallTime().rawValue)
            let operation: BalancerOperation =
                switch word {
                case "drain": .drain(brokers)
                case "decommission": .decommission(brokers)
                default: .rebalance(id: command.rebalanceID ?? newID)
                }
            try await command.run(operation)
        }
        await admin.close()
    }

    private static func brokers(_ arguments: Arguments) throws(ToolFailure) -> Set<BrokerID> {
        guard let list = arguments.value("id") else { throw .usage("argument --id/-i is required") }
        var brokers: Set<BrokerID> = []
        for word in list.split(separator: ",", omittingEmptySubsequences: false) {
            guard let id = Int32(word), id >= 0 else {
                throw .usage("'\(word)' is not a broker id.")
            }
            brokers.insert(BrokerID(id))
        }
        return brokers
    }

    private static func printStatus(_ admin: Admin, _ output: ToolOutput, isJSON: Bool)
        async throws(ToolFailure)
    {
        var client = try await BalancerClient(admin)
        let configs = try await client.read()
        let (state, requests) = (configs.state ?? BalancerState(), configs.requests)
        let topics = try await client.topics()
        let names = Dictionary(topics.map { ($0.id, $0.name) }) { first, _ in first }
        let factors = topics.compactMap { topic in
            requests.replicationFactors[topic.id].map { (topic.name, $0) }
        }
        let moves = state.moves.compactMap { move in
            names[move.key.topicID].map {
                (name: TopicPartition($0, move.key.partition), move: move)
            }
        }
        if isJSON {
            let described = moves.map {
                $0.name.jsonValue.merging([
                    "replicas": $0.move.to, "currentReplicas": $0.move.from,
                    "reason": $0.move.reason.rawValue,
                ])
            }
            return output.json([
                "phase": state.phase.rawValue, "detail": state.detail,
                "isSelfBalancing": state.isSelfBalancing,
                "isRebalancing": requests.rebalanceID != nil,
                "drainedBrokers": requests.drainedBrokers.sorted(),
                "replicationFactors": factors.map {
                    ["topic": $0, "factor": $1] as JSONValue
                },
                "pendingMoves": state.pendingMoves, "pendingBytes": state.pendingBytes,
                "throttle": state.throttle, "hasSizes": state.hasSizes, "moves": described,
            ])
        }
        var rows = [
            ["Balancer:", state.phase.rawValue],
            ["Self-balancing:", state.isSelfBalancing ? "on" : "off"],
            ["Progress:", BalancerReport.progress(state)],
            ["Throttle:", state.throttle.map { TextFormatting.size($0) + "/s" } ?? ""],
            ["Drained brokers:", BalancerOperation.list(requests.drainedBrokers)],
            ["Rebalance:", requests.rebalanceID == nil ? "" : "requested"],
            ["Replication factors:", factors.map { "\($0)=\($1)" }.joined(separator: ", ")],
            [
                "Disk use:",
                state.hasSizes
                    ? "" : "ignored, because the controller cannot read the partition sizes",
            ],
        ]
        rows += moves.map { name, move in
            let (old, new) = (
                BalancerOperation.list(Set(move.from)), BalancerOperation.list(Set(move.to))
            )
            return ["Moving:", "\(name) from \(old) to \(new) (\(move.reason.rawValue))"]
        }
        for line in BalancerReport.table(rows.filter { !$0[1].isEmpty }) { output.line(line) }
    }
}
