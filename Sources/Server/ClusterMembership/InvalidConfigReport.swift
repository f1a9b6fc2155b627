internal import ClientMetrics
internal import Configuration
internal import Health
internal import Metadata
internal import Model
internal import ServerCore
internal import Telemetry

/// The stored configs of topics, groups and client metrics subscriptions whose values Martlet rejects. Another
/// release has stored these values. The broker reports them as a failure until they are corrected.
struct InvalidConfigReport {
    /// The maximum number of resources that the log event names.
    private static let namesMax = 20

    /// The description of each resource's invalid values.
    private var problems: [ConfigResource: String] = [:]

    /// Checks the configs that `delta` has changed, and replaces the reported failure if the result differs.
    mutating func update(_ image: MetadataImage, _ delta: MetadataDelta, on node: Node) {
        guard !delta.configs.isEmpty || !delta.deletedTopics.isEmpty else { return }
        let before = problems
        // The known resources are checked again, because a snapshot does not list the configs that it lacks.
        for resource in Array(before.keys) + delta.configs.elements {
            problems[resource] = Self.problem(of: resource, image.dictionary(of: resource))
        }
        guard problems != before else { return }
        node.health.withSustainedFailures { $0.resourceConfigsChanged() }
        guard !problems.isEmpty else { return }
        let shown = problems.values.sorted().prefix(Self.namesMax)
        node.log.error(
            "storedConfigsInvalid",
            [
                "resources": problems.count, "cause": shown.joined(separator: "; "),
                "effect":
                    "The broker ignores these values. Kafka may reject them after a rollback.",
                "remedy": Remedy.correctDynamicConfigs,
            ])
    }

    private static func problem(of resource: ConfigResource, _ configs: [String: String]) -> String?
    {
        switch resource.kind {
        case .topic: return problem(in: configs, SettingTables.topic, of: "topic \(resource.name)")
        case .group: return problem(in: configs, SettingTables.group, of: "group \(resource.name)")
        case .clientMetrics:
            do throws(ClientMetricsSubscription.InvalidConfig) {
                _ = try ClientMetricsSubscription(configs)
                return nil
            } catch {
                return "subscription \(resource.name): \(error.message)"
            }
        // `DynamicBrokerConfig` reports the configs of brokers.
        default: return nil
        }
    }

    private static func problem(
        in configs: [String: String], _ setting: (String) -> Setting?, of label: String
    ) -> String? {
        var messages: [String] = []
        for (name, value) in configs where !SettingTables.isStoredState(name) {
            do throws(ConfigError) {
                _ = try setting(name)?.check(value)
            } catch {
                messages.append(error.message)
            }
        }
        return messages.isEmpty ? nil : "\(label): " + messages.sorted().joined(separator: " ")
    }
}
