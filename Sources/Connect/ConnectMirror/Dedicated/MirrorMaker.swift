public import ConnectAPI
internal import ConnectWorker

/// The entry point of a dedicated MirrorMaker process, which runs one Connect worker for each replication flow.
public enum MirrorMaker {
    /// Runs the flows on the calling thread until the process receives SIGTERM or SIGINT. This method logs to standard
    /// error. Call this method at most once in a process, because it installs signal handlers.
    ///
    /// - Parameters:
    ///   - path: The path of the properties file.
    ///   - targets: The aliases of the target clusters whose flows this process runs. Empty means all of them.
    ///   - plugins: The connectors, converters and transforms, which must include `MirrorPlugins.all`.
    /// - Throws: An error if the file is invalid, or if a worker fails to start for a reason that is not transient.
    public static func run(file path: String, targets: [String], plugins: [Plugin]) throws {
        let config = try MirrorMakerConfig(ConnectWorker.settings(inFile: path))
        let flows = config.flows.filter { targets.isEmpty || targets.contains($0.target) }
        try validateFlows(config, targets: targets, flows: flows)
        let workers = flows.map { flow in
            DedicatedWorker.Specification(
                name: flow.description, restPath: [flow.source, flow.target],
                settings: config.workerSettings(flow),
                connectors: MirrorPlugins.all.map {
                    config.connectorSettings(flow, className: $0.descriptor.className)
                })
        }
        try DedicatedWorker.run(
            workers, servesREST: config.hasInternalREST, warnings: config.warnings, plugins: plugins
        )
    }

    private static func validateFlows(
        _ config: MirrorMakerConfig, targets: [String], flows: [MirrorMakerConfig.Flow]
    ) throws(ConnectError) {
        if let unknown = targets.first(where: { !config.clusters.contains($0) }) {
            throw ConnectError(
                .config,
                "The cluster '\(unknown)' in --clusters is not in the setting 'clusters'.",
                remedy: "Use one of: \(config.clusters.joined(separator: ", ")).")
        }
        guard !flows.isEmpty else {
            throw ConnectError(
                .config, "There is no replication flow to run.",
                remedy:
                    "List two or more aliases in 'clusters', and set SOURCE->TARGET.enabled=true.")
        }
        for alias in flows.flatMap({ [$0.source, $0.target] })
        where config.settings(ofCluster: alias)["bootstrap.servers"] == nil {
            throw ConnectError(
                .config, "The cluster \(alias) has no bootstrap servers.",
                remedy: "Set \(alias).bootstrap.servers.")
        }
    }
}
