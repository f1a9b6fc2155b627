internal import Configuration
internal import Controller
internal import Metadata
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The validation of dynamic broker configs before a broker forwards them to the controller, like the preprocessing in
/// Kafka's `ConfigAdminManager`. The controller cannot do this, because it knows neither the broker's
/// `server.properties` nor its files and addresses.
enum BrokerConfigValidator {
    /// The requested change of one broker resource.
    private struct Change {
        /// The resource name: a broker ID, or empty for the cluster-wide default.
        let resource: Identifier
        let entries: [ConfigAlteration.Entry]
        /// True for AlterConfigs, which deletes the configs that the request omits.
        let replacesAll: Bool
    }

    static func forward(_ request: IncrementalAlterConfigsRequest, _ scope: RequestScope) {
        let changes = request.resources.filter { $0.resource.kind == .broker }.map { resource in
            // The controller rejects a resource that has an unknown operation.
            let entries = resource.configs.compactMap { config in
                ConfigAlteration.Operation(rawValue: config.configOperation).map {
                    ConfigAlteration.Entry(config.name, $0, config.value)
                }
            }
            return Change(resource: resource.resourceName, entries: entries, replacesAll: false)
        }
        validate(changes, scope) { request.forward(after: $0, scope) }
    }

    static func forward(_ request: AlterConfigsRequest, _ scope: RequestScope) {
        let changes = request.resources.filter { $0.resource.kind == .broker }.map { resource in
            Change(
                resource: resource.resourceName,
                entries: resource.configs.map { .init($0.name, .set, $0.value) }, replacesAll: true)
        }
        validate(changes, scope) { request.forward(after: $0, scope) }
    }

    /// The state of a validation after some changes of a request.
    private struct Progress {
        let stored: DynamicConfigs
        /// The stored configs with the changes that were valid, and the names that these changes set or delete.
        var configs: DynamicConfigs
        var names: Set<String> = []
        var rejections: LocalConfigResults = [:]

        func rejecting(_ change: Change, _ reason: String) -> Progress {
            var next = self
            next.rejections[ConfigResource(.broker, change.resource)] = ControllerError(
                .invalidRequest, reason)
            return next
        }
    }

    /// Calls `finish` on the scope's loop with the errors of the invalid changes.
    private static func validate(
        _ changes: [Change], _ scope: RequestScope, finish: @escaping (LocalConfigResults) -> Void
    ) {
        // Validation reads files that the request names, so only an authorized client may cause it.
        guard !changes.isEmpty, scope.access?.isAllowed(.alterConfigs) != false else {
            return finish([:])
        }
        let context = scope.shard.context
        let ownName = Identifier(node: context.nodeID)
        let stored = DynamicConfigs(of: context.nodeID, in: context.image)
        var progress = Progress(stored: stored, configs: stored)
        let misdirected = ControllerError(
            .invalidRequest,
            "Broker \(ownName.text) cannot validate the configs of another broker. Send the "
                + "request to that broker.")
        for change in changes
        where !change.resource.isEmpty && change.resource != ownName && needsOwner(change) {
            progress.rejections[ConfigResource(.broker, change.resource)] = misdirected
        }
        // The controller rejects a repeated resource, and a resource with too many configs.
        let local = ["", ownName].compactMap { name in changes.first { $0.resource == name } }
            .filter { $0.entries.count <= 2 * Controller.configsPerResourceMax }
        validate(local[...], after: progress, context, finish: finish)
    }

    /// Validates each of `changes` together with the earlier changes that were valid.
    private static func validate(
        _ changes: ArraySlice<Change>, after progress: Progress, _ context: ShardContext,
        finish: @escaping (LocalConfigResults) -> Void
    ) {
        guard let change = changes.first else { return finish(progress.rejections) }
        var changed = progress
        if change.resource.isEmpty {
            changed.names.formUnion(apply(change, to: &changed.configs.clusterDefault))
        } else {
            changed.names.formUnion(apply(change, to: &changed.configs.perBroker))
        }
        let proceed: (String?) -> Void = { [changed] reason in
            let next = reason.map { progress.rejecting(change, $0) } ?? changed
            validate(changes.dropFirst(), after: next, context, finish: finish)
        }
        let (old, new) = (progress.stored, changed.configs)
        if let reason = cordonProblem(old: old, new: new, context.node.configuration) {
            return proceed(reason)
        }
        let bound = LoopBound(proceed, on: context.loop)
        context.node.dynamicConfig.validate(changing: old, to: new, names: changed.names) {
            reason in bound.run { $0(reason) }
        }
    }

    /// Returns true if only the broker that `change` configures can validate it. A replication throttle and the removal
    /// of a cordon depend on no other setting, and must be possible while that broker is down.
    private static func needsOwner(_ change: Change) -> Bool {
        change.replacesAll
            || !change.entries.allSatisfy {
                SettingTables.throttleNames.contains($0.name)
                    || $0.name == CordonedLogDirs.settingName && $0.operation == .delete
            }
    }

    /// Returns the reason why a changed `cordoned.log.dirs` is invalid for this broker, or nil (KIP-1066).
    private static func cordonProblem(
        old: DynamicConfigs, new: DynamicConfigs, _ configuration: NodeConfiguration
    ) -> String? {
        let name = CordonedLogDirs.settingName
        guard let value = new.perBroker[name], value != old.perBroker[name] else { return nil }
        return CordonedLogDirs(value).violatedRule(logDirectories: configuration.logDirectories)
            .map { "Invalid value \(value) for configuration \(name): must be \($0)" }
    }

    /// Applies `change` to the configs of its resource, and returns the names that it sets or deletes. It skips the
    /// malformed entries that the controller rejects.
    private static func apply(_ change: Change, to configs: inout [String: String]) -> [String] {
        let omitted = change.replacesAll ? Array(configs.keys) : []
        if change.replacesAll { configs = [:] }
        var seen: Set<String> = []
        for entry in change.entries where seen.insert(entry.name).inserted {
            switch (entry.operation, entry.value) {
            case (.delete, _): configs[entry.name] = nil
            case (_, nil): continue
            case (.set, let value?): configs[entry.name] = value
            case (.append, let value?), (.subtract, let value?):
                guard let setting = SettingTables.broker(entry.name), setting.kind == .list else {
                    continue
                }
                configs[entry.name] = entry.operation.applyToList(
                    configs[entry.name] ?? setting.defaultText ?? "", entries: value)
            }
        }
        return omitted + seen
    }
}
