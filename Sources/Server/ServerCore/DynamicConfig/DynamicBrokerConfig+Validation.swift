public import Configuration
internal import Model
internal import Ports

extension DynamicBrokerConfig {
    /// The maximum number of changes that wait for validation. Further changes are rejected.
    static let pendingValidationsMax = 16

    /// Checks that this node could apply a change of its dynamic configs, and changes nothing. A problem that `old`
    /// already has does not block a change of other configs.
    ///
    /// - Parameters:
    ///   - names: The configs that the request sets or deletes, including those whose value stays the same.
    ///   - done: Receives the reason to reject the change, or nil. It is called once, on any thread.
    public func validate(
        changing old: DynamicConfigs, to new: DynamicConfigs, names: Set<String>,
        done: @escaping @Sendable (String?) -> Void
    ) {
        let checksListeners = names.contains(where: DynamicConfigs.configuresListeners)
        let check: @Sendable () -> Void = { [self] in
            do throws(StartError) {
                let settings = try validatedSettings(changing: old, to: new, names: names)
                guard checksListeners else { return done(nil) }
                try validatedListeners(settings, new).security.validateReload(done: done)
            } catch {
                done(error.description)
            }
        }
        guard checksListeners || !new.entriesWithVariables.isEmpty else { return check() }
        guard validator.pendingCount < Self.pendingValidationsMax else {
            return done(
                "The broker is still validating \(Self.pendingValidationsMax) earlier config changes. "
                    + "Check that the files that they name are readable, and retry.")
        }
        validator.perform(check)
    }

    private func validatedSettings(
        changing old: DynamicConfigs, to new: DynamicConfigs, names: Set<String>
    ) throws(StartError) -> BrokerSettings {
        let (oldSettings, oldProblems) = settings(with: old)
        let (resolved, variableProblems) = new.resolveVariables(over: base.settings, by: resolver)
        var newSettings = base.settings
        let tolerated = Set(oldProblems.map(\.name)).subtracting(names)
        let invalid = newSettings.replaceDynamic(new, resolved: resolved).filter {
            !tolerated.contains($0.name)
        }
        guard invalid.isEmpty else {
            let messages = (variableProblems.isEmpty ? invalid : variableProblems).map(
                \.description)
            throw StartError(messages.joined(separator: "; "))
        }
        // An assignment interval is clamped when it is applied, so it is an error only in the request that sets it.
        var clamped = newSettings
        clamped.clampDynamicValues()
        let remaining = Set(clamped.problems(changingFrom: oldSettings))
        let conflicts = newSettings.problems(changingFrom: oldSettings).filter {
            names.contains($0.name) || remaining.contains($0)
        }
        guard conflicts.isEmpty else { throw StartError(new.message(for: conflicts)) }
        return newSettings
    }

    private func validatedListeners(
        _ settings: BrokerSettings, _ configs: DynamicConfigs
    ) throws(StartError) -> ListenerSettings {
        let current = listenerSettings
        let next = try listenerConfiguration(settings, configs)
        let changes = next.securityProtocolChanges(since: current.configuration)
        guard changes.isEmpty else { throw StartError(configs.message(for: changes)) }
        let ownPorts = Set(current.configuration.brokerListeners.map(\.port))
        for endpoint in next.brokerListeners where !ownPorts.contains(endpoint.port) {
            try checkBinding(endpoint)
        }
        return try current.changed(to: next, world, log)
    }

    /// Binds `endpoint` and closes it again. The close is posted to the metadata loop, so it precedes the change.
    private func checkBinding(_ endpoint: Endpoint) throws(StartError) {
        var options = SocketOptions(framing: .none)
        options.wildcardIsDualStack = false
        do throws(NetworkError) {
            try world.transport.listen(
                host: endpoint.host, port: endpoint.port, options: options,
                loops: [world.metadataLoop]
            ) { _ in nil }.close()
        } catch {
            throw StartError(
                "The listener \(endpoint.listener) cannot be bound (\(error)). Choose another address."
            )
        }
    }
}
