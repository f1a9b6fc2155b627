internal import Model
internal import TextFormats

// MARK: - Configurations

extension RequestHandler {
    func getConfig() throws(RegistryError) -> EndpointReply {
        let scope = try authorizedScopeForReading()
        if request.isParameterTrue("defaultToGlobal") {
            return EndpointReply(effectiveConfig(of: scope).json())
        }
        guard var own = store.configs[scope] ?? (request.parameters.isEmpty ? defaultConfig : nil)
        else {
            throw RegistryError(
                .subjectHasNoConfig,
                "Subject '\(scope)' does not have subject-level compatibility configured")
        }
        own.level = effectiveConfig(of: scope).level
        return EndpointReply(own.json())
    }

    func putConfig() throws(RegistryError) -> EndpointReply {
        let (scope, body) = (try authorizedScopeForAltering(), try parseSchemaBody())
        var (sent, config) = (SubjectConfig(), store.configs[scope] ?? SubjectConfig())
        try sent.update(from: body, levelName: "compatibility")
        try config.update(from: body, levelName: "compatibility")
        for rules in [sent.defaultRuleSet, sent.overrideRuleSet] { try rules?.validate() }
        if let alias = sent.alias, !alias.isEmpty {
            // Check the permission on the alias's target too, because the alias redirects all registrations to it.
            let target = Subject(alias, in: scope.context)
            if aclTopic(of: target) != aclTopic(of: scope) {
                try authorize(.write, on: target)
                try authorize(.alterConfigs, on: target)
            }
        }
        try checkScopeIsWritable(scope)
        if body.members?.isEmpty == true { sent.level = self.effectiveConfig(of: scope).level }
        return EndpointReply(
            sent.json(levelName: "compatibility"), writing: [.config(scope, config)])
    }

    func deleteConfig() throws(RegistryError) -> EndpointReply {
        let scope = try authorizedScopeForAltering()
        guard store.configs[scope] != nil || request.parameters.isEmpty else {
            throw .subjectNotFound(scope)
        }
        try checkScopeIsWritable(scope)
        var deleted = store.configs[scope] ?? defaultConfig
        deleted.level = effectiveConfig(of: scope).level
        return EndpointReply(
            deleted.json(), writing: store.configs[scope] == nil ? [] : [.config(scope, nil)])
    }

    /// Returns the subject or context in the request path, if the client may read its settings. A client may read the
    /// settings of every context that it can list.
    private func authorizedScopeForReading() throws(RegistryError) -> Subject {
        if !scope.name.isEmpty || visibleContexts(among: [scope.context]).isEmpty {
            try authorize(.describe, on: scope)
        }
        return scope
    }

    private func authorizedScopeForAltering() throws(RegistryError) -> Subject {
        try authorize(.alterConfigs, on: scope)
        try scope.validateAsScope()
        return scope
    }
}

// MARK: - Modes

extension RequestHandler {
    func getMode() throws(RegistryError) -> EndpointReply {
        let scope = try authorizedScopeForReading()
        let mode = store.effectiveMode(of: scope)
        guard
            store.modes[scope] != nil || request.parameters.isEmpty
                || request.isParameterTrue("defaultToGlobal")
        else {
            throw RegistryError(
                .subjectHasNoMode, "Subject '\(scope)' does not have subject-level mode configured")
        }
        return EndpointReply(modeJSON(of: mode))
    }

    func putMode() throws(RegistryError) -> EndpointReply {
        let scope = try authorizedScopeForAltering()
        guard
            let mode = SubjectMode(
                rawValue: try parseSchemaBody()["mode"]?.string?.uppercased() ?? "")
        else {
            throw RegistryError(
                .invalidMode,
                "Invalid mode. Valid values are READWRITE, READONLY, READONLY_OVERRIDE and IMPORT.")
        }
        // IMPORT mode needs permission on the whole context, because all its subjects share the schema IDs.
        if mode == .import { try authorize(.alterConfigs, on: scope.contextScope) }
        try checkModeIsMutable()
        var records: [RegistryRecord] = []
        if mode == .import, store.effectiveMode(of: scope) != .import,
            !request.isParameterTrue("force")
        {
            let versions = store.versions(in: scope)
            guard versions.allSatisfy(\.isDeleted) else {
                throw RegistryError(
                    .operationNotPermitted,
                    "Cannot import since found existing subjects. Set force=true to import anyway.")
            }
            // Permanently delete the soft-deleted schemas, because their IDs could conflict with the imported IDs.
            records = versions.map { .schema($0.place, nil) }
        }
        return EndpointReply(modeJSON(of: mode), writing: records + [.mode(scope, mode)])
    }

    func deleteMode() throws(RegistryError) -> EndpointReply {
        let scope = try authorizedScopeForAltering()
        try checkModeIsMutable()
        guard let mode = store.modes[scope] else {
            guard request.parameters.isEmpty else { throw .subjectNotFound(scope) }
            return EndpointReply(modeJSON(of: store.effectiveMode(of: scope)))
        }
        return EndpointReply(modeJSON(of: mode), writing: [.mode(scope, nil)])
    }

    private func checkModeIsMutable() throws(RegistryError) {
        guard !settings.allowsModeChanges else { return }
        throw RegistryError(
            .operationNotPermitted,
            "Mode changes are not allowed, because mode.mutability is false.")
    }

    private func modeJSON(of mode: SubjectMode) -> JSONValue {
        JSONValue(fields: ["mode": .string(mode.rawValue)])
    }
}
