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
///
/// If a broker resource is invalid, the broker rejects the whole request, so that nothing changes.
enum BrokerConfigValidator {
    /// The requested change of one broker resource.
    private struct Change {
        /// The resource name: a broker ID, or empty for the cluster-wide default.
        let resource: Identifier
        let entries: [ConfigAlteration.Entry]
        /// True for AlterConfigs, which deletes the configs that the request omits.
        let replacesAll: Bool
    }

    private typealias Rejection = (resource: Identifier, reason: String)

    static func forward(_ request: IncrementalAlterConfigsRequest, _ scope: RequestScope) {
        let changes = request.resources.filter { isBroker($0.resourceType) }.map { resource in
            // The controller rejects a resource that has an unknown operation.
            let entries = resource.configs.compactMap { config in
                ConfigAlteration.Operation(rawValue: config.configOperation).map {
                    ConfigAlteration.Entry(config.name, $0, config.value)
                }
            }
            return Change(resource: resource.resourceName, entries: entries, replacesAll: false)
        }
        forward(changes, scope) { rejection in
            var response = IncrementalAlterConfigsResponse()
            response.responses = request.resources.map {
                .init(
                    errorCode: .invalidRequest,
                    errorMessage: message(rejection, $0.resourceType, $0.resourceName),
                    resourceType: $0.resourceType, resourceName: $0.resourceName)
            }
            scope.context.respond(response)
        }
    }

    static func forward(_ request: AlterConfigsRequest, _ scope: RequestScope) {
        let changes = request.resources.filter { isBroker($0.resourceType) }.map { resource in
            Change(
                resource: resource.resourceName,
                entries: resource.configs.map { .init($0.name, .set, $0.value) }, replacesAll: true)
        }
        forward(changes, scope) { rejection in
            var response = AlterConfigsResponse()
            response.responses = request.resources.map {
                .init(
                    errorCode: .invalidRequest,
                    errorMessage: message(rejection, $0.resourceType, $0.resourceName),
                    resourceType: $0.resourceType, resourceName: $0.resourceName)
            }
            scope.context.respond(response)
        }
    }

    private static func isBroker(_ resourceType: Int8) -> Bool {
        resourceType == ConfigResourceKind.broker.rawValue
    }

    private static func message(_ rejection: Rejection, _ type: Int8, _ name: Identifier) -> String
    {
        isBroker(type) && name == rejection.resource
            ? rejection.reason
            : "The resource was not changed, because the request has invalid broker configs."
    }

    private static func forward(
        _ changes: [Change], _ scope: RequestScope, reject: @escaping (Rejection) -> Void
    ) {
        // Validation reads files that the request names, so only an authorized client may cause it.
        guard !changes.isEmpty, scope.access?.isAllowed(.alterConfigs) != false else {
            return scope.forward()
        }
        let context = scope.shard.context
        let ownName = Identifier(node: context.nodeID)
        let isLocal = { (change: Change) in change.resource.isEmpty || change.resource == ownName }
        for change in changes where !isLocal(change) && needsOwner(change) {
            let reason =
                "Broker \(ownName.text) cannot validate the configs of another broker. Send the "
                + "request to that broker."
            return reject((change.resource, reason))
        }
        // The controller rejects a repeated resource, and a resource with too many configs.
        let local = ["", ownName].compactMap { name in changes.first { $0.resource == name } }
            .filter { $0.entries.count <= 2 * Controller.configsPerResourceMax }
        guard let last = local.last else { return scope.forward() }
        let old = DynamicConfigs(of: context.nodeID, in: context.image)
        var new = old
        var names: Set<String> = []
        for change in local {
            if change.resource.isEmpty {
                names.formUnion(apply(change, to: &new.clusterDefault))
            } else {
                names.formUnion(apply(change, to: &new.perBroker))
            }
        }
        if let reason = cordonProblem(old: old, new: new, context.node.configuration) {
            return reject((ownName, reason))
        }
        let resource = last.resource
        let complete: (String?) -> Void = { reason in
            if let reason { reject((resource, reason)) } else { scope.forward() }
        }
        let finish = LoopBound(complete, on: context.loop)
        context.node.dynamicConfig.validate(changing: old, to: new, names: names) { reason in
            finish.run { $0(reason) }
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
