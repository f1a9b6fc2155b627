internal import ClientRuntime
internal import ClientSetup
internal import Platform
internal import RegistryServer
internal import Telemetry
internal import TextFormats

/// The schema registry of a `martlet up` cluster. It runs in the `martlet up` process, so that it survives the failure
/// of any node. It creates its topic and its group at the first change.
struct LocalSchemaRegistry {
    /// The line that `martlet up` prints: the URL, or the reason why the registry is off.
    let summary: String
    let instance: RegistryInstance?

    init(_ plan: LocalClusterLayout, _ access: LocalClusterAccess) {
        var properties = Properties()
        properties["listeners"] =
            "http://\(LocalClusterLayout.loopbackAddress):\(plan.registryPort)"
        properties["kafkastore.bootstrap.servers"] = plan.bootstrapServers
        for (name, value) in access.properties { properties["kafkastore." + name] = value }
        properties["kafkastore.topic.replication.factor"] = String(min(plan.nodeCount, 3))
        // The responses describe all failures, and the terminal is reserved for the cluster's events.
        let logging = Logging(level: .off, clock: { SystemClock.wall() }, sink: { _ in })
        do {
            instance = try RegistryInstance(
                RegistryConfiguration(properties), log: logging.log("schemaRegistry"),
                metrics: Metrics(), servesMetrics: true)
            summary = "Schema registry: \(plan.registryURL)"
        } catch {
            instance = nil
            let remedy = plan.isFixture ? "" : " Free the port, or choose another --base-port."
            summary = "The schema registry is off. \(error)\(remedy)"
        }
    }
}
