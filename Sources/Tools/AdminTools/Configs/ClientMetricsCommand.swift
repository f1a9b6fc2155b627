internal import ClientRuntime
internal import Model
internal import Platform
internal import TextFormats
package import ToolKit

/// The `kafka-client-metrics` tool, which manages client metrics subscriptions (KIP-714). Each subscription is a config
/// resource.
package enum ClientMetricsCommand: Tool {
    package static let name = "client-metrics"
    package static let summary =
        "Manage client metrics subscriptions."
    package static let flags = [
        Flag.bootstrapServer, Flag.commandConfig,
        Flag("alter", "Create or change a subscription."),
        Flag("describe", "Show subscriptions."),
        Flag("list", "List the names of subscriptions."),
        Flag("delete", "Delete a subscription."),
        Flag.json(with: "--list", "--describe"),
        Flag("name", .value("name"), "The subscription name."),
        Flag("generate-name", "With --alter: generate a random name."),
        Flag(
            "metrics", .value("prefix,..."),
            "With --alter: the metric name prefixes."),
        Flag("interval", .value("ms"), "With --alter: the push interval."),
        Flag("match", .value("k=v,..."), "With --alter: the selectors that clients must match."),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let action = try arguments.exactlyOne(of: ["alter", "describe", "list", "delete"])
        try arguments.checkMutuallyExclusive("name", "generate-name")
        for flag in ["generate-name", "metrics", "interval", "match"]
        where arguments.has(flag) && action != "alter" {
            throw .usage("Option \"[\(flag)]\" can't be used with option \"[\(action)]\"")
        }
        let given = arguments.value("name")
        guard given != "" else { throw .usage("A name must not be empty") }
        let changes = action == "alter" ? try changes(arguments) : []
        let entropy = LinuxEntropy()
        let generatedName =
            arguments.has("generate-name") ? UUID.random { entropy.next() }.description : nil
        let name = given ?? generatedName
        guard name != nil || action == "describe" || action == "list" else {
            throw .usage("Missing required argument \"[name]\"")
        }
        let admin = try await host.admin(arguments)
        if arguments.isJSON {
            host.output.json(try await json(action, name, admin))
        } else {
            for line in try await lines(action, name, changes, admin) { host.output.line(line) }
        }
        await admin.close()
        return ExitCode.success
    }

    private static func changes(_ arguments: Arguments) throws(ToolFailure) -> [ConfigChange] {
        _ = try arguments.number("interval", in: 0...Int64(Int32.max))
        let settings = [
            ("metrics", "metrics"), ("interval", "interval.ms"), ("match", "match"),
        ]
        let changes = settings.compactMap { flag, key in
            // An empty value deletes the config.
            arguments.value(flag).map { $0.isEmpty ? ConfigChange.delete(key) : .set(key, $0) }
        }
        guard !changes.isEmpty else {
            throw .usage("One of --metrics, --interval and --match must be specified with --alter")
        }
        return changes
    }

    /// Returns the names of the client metrics subscriptions that the command applies to. Only `--alter` accepts a name
    /// that does not exist.
    private static func names(
        _ action: String, _ name: String?, _ admin: Admin
    ) async throws(ToolFailure) -> [String] {
        let known = try await requireSuccess(await admin.listConfigResources(.clientMetrics))
        guard action != "list", let name else { return known.map(\.text) }
        guard action == "alter" || known.contains(Identifier(name)) else {
            throw .failed(
                "The client metric resource '\(name)' doesn't exist and doesn't have dynamic config."
            )
        }
        return [name]
    }

    /// Returns the dynamic configs of a subscription, and optionally the configs that have their default value.
    private static func configs(
        of name: String, includingDefaults: Bool = false, _ admin: Admin
    ) async throws(ToolFailure) -> [ConfigEntry] {
        let described = try await requireSuccess(
            await admin.describeConfigs([ConfigResource(.clientMetrics, Identifier(name))]))
        return (described.first?.entries ?? []).filter {
            includingDefaults || $0.source == .dynamicClientMetrics
        }
    }

    private static func json(
        _ action: String, _ name: String?, _ admin: Admin
    ) async throws(ToolFailure) -> JSONValue {
        var subscriptions: [JSONValue] = []
        for name in try await names(action, name, admin) {
            if action == "list" {
                subscriptions.append(["name": name])
            } else {
                let entries = try await configs(of: name, admin)
                subscriptions.append(["name": name, "configs": entries])
            }
        }
        return ["subscriptions": subscriptions]
    }

    private static func lines(
        _ action: String, _ name: String?, _ changes: [ConfigChange], _ admin: Admin
    ) async throws(ToolFailure) -> [String] {
        if action == "describe", let name, try await !names("list", nil, admin).contains(name) {
            return [
                "The client metric resource \(name) doesn't exist and doesn't have dynamic config."
            ]
        }
        let selected = try await names(action, name, admin)
        if action == "list" { return selected }
        var lines: [String] = []
        for name in selected {
            let resource = ConfigResource(.clientMetrics, Identifier(name))
            if action == "alter" {
                try await change(resource, changes, admin)
                lines.append("Altered client metrics config for \(name).")
                continue
            }
            let entries = try await configs(
                of: name, includingDefaults: action == "describe", admin)
            if action == "delete" {
                try await change(resource, entries.map { .delete($0.name) }, admin)
                lines.append("Deleted client metrics config for \(name).")
            } else {
                lines.append("Client metrics configs for \(name) are:")
                lines += entries.map { "  \($0.name)=\($0.value ?? "null")" }
            }
        }
        return lines
    }

    private static func change(
        _ resource: ConfigResource, _ changes: [ConfigChange], _ admin: Admin
    ) async throws(ToolFailure) {
        try await requireSuccess(await admin.alterConfigs(of: resource, changes))
    }
}
