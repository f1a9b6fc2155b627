package import ClientRuntime
package import Diagnostics
internal import Health
package import Model
internal import Platform

extension ToolContext {
    /// The maximum delay before the health monitor starts; it starts earlier if the tool connects. The delay lets a
    /// tool with wrong credentials fail first, so that the monitor does not repeat the failed authentication.
    private static let monitorDelay = Duration.milliseconds(500)
    /// How long `doctor` and `status` try to connect, unless `--timeout-ms` is given.
    private static let diagnosticConnectTimeout = Duration.milliseconds(3_500)

    /// Returns a connected admin client, and starts the health monitor for its cluster.
    package func monitoredAdmin(
        _ configuration: ClientConfiguration, topics: WatchedTopics
    ) async throws(ToolFailure) -> Admin {
        let delayedStart = Task {
            guard await pause(for: Self.monitorDelay) else { return }
            await health.start(configuration, topics: topics, on: self)
        }
        defer { delayedStart.cancel() }
        do {
            let admin = try await connect(configuration, within: Self.bootstrapTimeout)
            await health.start(configuration, topics: topics, on: self)
            return admin
        } catch {
            await health.stop()
            throw error
        }
    }

    /// Returns the client configuration for a `ClusterProbe`. Unless `--timeout-ms` is given, the operation timeout is
    /// limited to the probe's default timeout.
    package func probeConfiguration(_ arguments: Arguments) throws(ToolFailure)
        -> ClientConfiguration
    {
        var configuration = try clientConfiguration(arguments)
        if !arguments.has("timeout-ms") {
            configuration.operationTimeout = min(
                ClusterProbe.defaultTimeout, configuration.operationTimeout)
        }
        return configuration
    }

    /// Returns the time by which an inspection of the cluster that starts now must have ended.
    package func inspectionDeadline(_ configuration: ClientConfiguration, _ arguments: Arguments)
        -> Instant
    {
        SystemClock.monotonic() + inspectionTimeout(configuration, arguments)
    }

    /// Returns the time limit of one inspection of the cluster.
    package func inspectionTimeout(_ configuration: ClientConfiguration, _ arguments: Arguments)
        -> Duration
    {
        arguments.has("timeout-ms")
            ? configuration.operationTimeout : ClusterInspector.defaultTimeout
    }

    /// Returns a connected admin client for a tool that diagnoses the cluster itself.
    package func diagnosticAdmin(
        _ configuration: ClientConfiguration, _ arguments: Arguments
    ) async throws(ToolFailure) -> Admin {
        try await connect(
            configuration,
            within: arguments.has("timeout-ms")
                ? configuration.operationTimeout : Self.diagnosticConnectTimeout)
    }

    /// Collects the health data of the whole cluster. If no server is reachable, the thrown error suggests a remedy.
    package func inspectCluster(
        _ configuration: ClientConfiguration, using probe: ClusterProbe, _ arguments: Arguments,
        until deadline: Instant, readsTimestamps: Bool = false
    ) async throws(ToolFailure) -> ClusterSnapshot {
        let inspector = ClusterInspector(client: configuration, runtime: try runtime())
        async let inspected = inspector.inspect(
            using: probe, until: deadline, readsTimestamps: readsTimestamps)
        do {
            try await diagnosticAdmin(configuration, arguments).close()
        } catch {
            // The admin client has failed to connect. The health data may still arrive, because `inspector` runs
            // concurrently and waits longer for a slow server. Throw the connection error only if `inspector` fails
            // too.
            guard case .snapshot(let snapshot) = await inspected else { throw error }
            return snapshot
        }
        return try await inspected.get()
    }

    /// Returns a connected admin client. If no server is reachable within `limit`, the error names a remedy.
    package func connect(
        _ configuration: ClientConfiguration, within limit: Duration
    ) async throws(ToolFailure) -> Admin {
        let admin = Admin(configuration, runtime: try runtime())
        do {
            try await admin.waitUntilReachable(within: min(limit, configuration.operationTimeout))
        } catch {
            guard error.isRetriable else { throw ToolFailure(error) }
            let remedy = Remedy.forUnreachableServers(after: [error])
            throw .failed("\(error.description). To fix this, \(remedy).")
        }
        return admin
    }
}
