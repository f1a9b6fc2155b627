internal import ClientRuntime
internal import Diagnostics
internal import Model
internal import Platform
internal import TextFormats
package import ToolKit

/// `martlet safe-to-stop`, which a rolling restart runs before it stops each node. It changes nothing.
package enum SafeToStopCommand: Tool {
    package static let name = "safe-to-stop"
    package static let summary = "Check, or wait until, a node can stop without an outage."
    package static let scripts: [String] = []
    package static let helpExitCode = ExitCode.success
    package static let flags = [
        Flag.bootstrapServer, Flag.commandConfig,
        Flag("node", .value("id"), "The node to stop. Defaults to every node."),
        Flag(
            "wait", .optional("seconds"),
            "Wait until stopping is safe, by default for at most 1800 seconds."),
        Flag(
            "accept-downtime",
            "Ignore a quorum or partitions that have too few replicas to lose the node."),
        Flag(
            "lost-node", .value("id"),
            "Do not wait for this node, because it will not return. May be repeated."),
        Flag("json", "Print one JSON object instead of text."),
        Flag.timeout,
    ]

    private static let defaultWaitSeconds: Int64 = 1_800
    private static let pollInterval = Duration.milliseconds(500)
    /// The longest time without a progress line while the reasons for waiting do not change.
    private static let progressInterval = Duration.seconds(10)

    /// Runs the command. The exit code is the raw value of a `MigrationStatus.Verdict`, or 1 if the cluster could not
    /// be inspected.
    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let client = try host.probeConfiguration(arguments)
        let observer = MigrationObserver(
            client: client, controllerClient: client, runtime: try host.runtime(),
            inspectionTimeout: host.inspectionTimeout(client, arguments))
        return try await run(arguments, on: host, using: observer, namesImplementations: false)
    }

    /// Prints whether a node is safe to stop, and returns the exit code.
    ///
    /// - Parameter namesImplementations: True to also print, for each node, whether it runs Martlet or Apache Kafka.
    static func run(
        _ arguments: Arguments, on host: ToolContext, using observer: MigrationObserver,
        namesImplementations: Bool
    ) async throws(ToolFailure) -> Int32 {
        let node = try arguments.number("node", in: 0...Int64(Int32.max)).map {
            BrokerID(Int32($0))
        }
        let seconds = try arguments.number("wait", in: 1...604_800) ?? defaultWaitSeconds
        let lostNodes = try lostNodes(arguments)
        if !arguments.has("wait") {
            let client = try host.clientConfiguration(arguments)
            try await host.diagnosticAdmin(client, arguments).close()
        }
        let start = SystemClock.monotonic()
        let deadline = start + .seconds(arguments.has("wait") ? seconds : 0)
        var progress = (reasons: [String](), printed: start)
        while true {
            let outcome = await observe(observer, identifiesNodes: namesImplementations)
            let isLast = SystemClock.monotonic() >= deadline
            let reasons: [String]
            switch outcome {
            case .success(let observation):
                let status = MigrationStatus(
                    observation, acceptsDowntime: arguments.has("accept-downtime"),
                    lostNodes: lostNodes)
                if let node { try requireMember(node, of: status) }
                let verdict = status.verdict(for: node)
                guard verdict == .notNow, !isLast else {
                    let json = status.json(for: node, namesImplementations: namesImplementations)
                    let text =
                        namesImplementations
                        ? status.lines(for: node) : status.conclusion(for: node)
                    for line in arguments.isJSON ? [json.rendered] : text { host.output.line(line) }
                    await observer.probe.close()
                    return verdict.rawValue
                }
                reasons = status.reasons(for: node)
            case .failure(.unreachable) where !isLast: reasons = ["No broker responds."]
            case .failure(let failure): throw failure.toolFailure
            }
            let now = SystemClock.monotonic()
            if reasons != progress.reasons || now - progress.printed >= progressInterval {
                let waited = (now - start).components.seconds
                for reason in reasons { host.output.error("Waiting (\(waited) s). \(reason)") }
                progress = (reasons, now)
            }
            guard await pause(for: pollInterval) else { return ExitCode.interrupted }
        }
    }

    private static func lostNodes(_ arguments: Arguments) throws(ToolFailure) -> Set<BrokerID> {
        var ids: Set<BrokerID> = []
        for text in arguments.values("lost-node") {
            guard let id = Int32(text), id >= 0 else {
                throw .usage("Option --lost-node needs a node ID, but '\(text)' was given.")
            }
            ids.insert(BrokerID(id))
        }
        return ids
    }

    private static func observe(_ observer: MigrationObserver, identifiesNodes: Bool) async
        -> Result<MigrationObserver.Observation, MigrationObserver.Failure>
    {
        do { return .success(try await observer.observe(identifiesNodes: identifiesNodes)) } catch {
            return .failure(error)
        }
    }

    private static func requireMember(_ node: BrokerID, of status: MigrationStatus)
        throws(ToolFailure)
    {
        guard status.listsAllNodes, !status.nodes.contains(where: { $0.id == node }) else { return }
        throw .failed(
            "Node \(node.rawValue) is not a broker or voter of this cluster. Its nodes are "
                + "\(status.nodes.map { "\($0.id.rawValue)" }.joined(separator: ", ")).")
    }
}
