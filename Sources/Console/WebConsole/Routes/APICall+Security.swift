internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports
internal import TextFormats

extension APICall {
    private static var resourceTypes: KeyValuePairs<String, AclResourceType> {
        [
            "TOPIC": .topic, "GROUP": .group, "CLUSTER": .cluster,
            "TRANSACTIONAL_ID": .transactionalID,
            "DELEGATION_TOKEN": .delegationToken, "USER": .user,
        ]
    }

    private static var patternTypes: KeyValuePairs<String, PatternType> {
        ["LITERAL": .literal, "PREFIXED": .prefixed]
    }

    private static var permissions: KeyValuePairs<String, AclPermissionType> {
        ["ALLOW": .allow, "DENY": .deny]
    }

    private static var operations: KeyValuePairs<String, AclOperation> {
        [
            "ALL": .all, "READ": .read, "WRITE": .write, "CREATE": .create, "DELETE": .delete,
            "ALTER": .alter, "DESCRIBE": .describe, "CLUSTER_ACTION": .clusterAction,
            "DESCRIBE_CONFIGS": .describeConfigs, "ALTER_CONFIGS": .alterConfigs,
            "IDEMPOTENT_WRITE": .idempotentWrite, "CREATE_TOKENS": .createTokens,
            "DESCRIBE_TOKENS": .describeTokens, "TWO_PHASE_COMMIT": .twoPhaseCommit,
        ]
    }

    func listAcls() async throws -> JSONValue {
        func apiName<T: Equatable>(of value: T, in names: KeyValuePairs<String, T>) -> String {
            names.first { $0.value == value }?.key ?? "UNKNOWN"
        }
        let bindings: [AclBinding]
        do {
            bindings = try await admin.describeAcls(AclBindingFilter())
        } catch {
            guard case .rejected(.securityDisabled, _) = error else { throw error }
            return object(["enabled": false, "acls": JSONValue.array([])])
        }
        let acls = bindings.sorted { ($0.principal, $0.resource) < ($1.principal, $1.resource) }.map
        { acl in
            object([
                "principal": acl.principal, "host": acl.host,
                "resourceType": apiName(of: acl.kind, in: Self.resourceTypes),
                "resourceName": acl.name,
                "patternType": apiName(of: acl.pattern, in: Self.patternTypes),
                "operation": apiName(of: acl.operation, in: Self.operations),
                "permission": apiName(of: acl.permission, in: Self.permissions),
            ])
        }
        return object(["enabled": true, "acls": acls])
    }

    private func requestedAclBinding() throws -> AclBinding {
        try AclBinding(
            parameters.choice("permission", Self.permissions), parameters.name("principal"),
            from: parameters.optionalName("host") ?? "*",
            parameters.choice("operation", Self.operations),
            on: parameters.choice("resourceType", Self.resourceTypes),
            parameters.name("resourceName"),
            pattern: parameters.choice("patternType", Self.patternTypes, default: .literal))
    }

    func createAcl() async throws { try await admin.createAcls([try requestedAclBinding()]) }

    func deleteAcl() async throws {
        let acl = try requestedAclBinding()
        let filter = AclBindingFilter(
            kind: acl.kind, name: acl.name, pattern: acl.pattern, principal: acl.principal,
            host: acl.host, operation: acl.operation, permission: acl.permission)
        guard try await !admin.deleteAcls([filter]).isEmpty else {
            throw APIError(.notFound, "The ACL does not exist.")
        }
    }

    // MARK: Users

    func listScramUsers() async throws -> JSONValue {
        let users = try await admin.describeScramCredentials(of: nil).sorted { $0.user < $1.user }
        return object([
            "users": users.map { user, credentials in
                let described = credentials.map {
                    object([
                        "mechanism": ScramMechanism(rawValue: $0.mechanism)?.name ?? "UNKNOWN",
                        "iterations": $0.iterations,
                    ])
                }
                return object(["name": user, "credentials": described])
            }
        ])
    }

    private func requestedScramMechanism() throws -> ScramMechanism {
        try parameters.choice("mechanism", ["SCRAM-SHA-256": .sha256, "SCRAM-SHA-512": .sha512])
    }

    func setScramCredential() async throws {
        let password = try parameters.text("password")
        guard !password.isEmpty else {
            throw parameters.invalidValueError("password", "a non-empty string")
        }
        let salt = SharedBytes(utf8: UUID.random(view.runtime.entropy.next).description)
        let change = ScramCredentialChange.set(
            try requestedScramMechanism(), password: password, salt: salt,
            iterations: ScramMechanism.iterations.lowerBound)
        try await admin.alterScramCredentials(of: try parameters.name("name"), [change])
    }

    func deleteScramCredential() async throws {
        try await admin.alterScramCredentials(
            of: try parameters.name("name"), [.delete(try requestedScramMechanism())])
    }

    // MARK: Quotas

    func listQuotas() async throws -> JSONValue {
        // A non-strict filter without components matches every quota entity.
        let quotas = try await admin.describeQuotas([], isStrict: false).map { entity, limits in
            object([
                "entity": object(entries: entity.map { ($0.kind.rawValue, $0.name) }),
                "limits": object(entries: limits.sorted { $0.0 < $1.0 }),
            ])
        }
        return object(["quotas": quotas.map { ($0.text(), $0) }.sorted { $0.0 < $1.0 }.map(\.1)])
    }

    func setQuotas() async throws {
        let entity = try parameters.objectMembers("entity").map { kind, name in
            guard let kind = QuotaEntityComponent.Kind(rawValue: kind) else {
                throw parameters.invalidValueError(
                    "entity", "an object with the members user, client-id or ip")
            }
            return QuotaEntityComponent(kind, name.map { Identifier($0) })
        }
        let limits = try parameters.objectMembers("limits").map { name, text -> (String, Double?) in
            guard let text else { return (name, nil) }
            guard let value = Double(text), value.isFinite else {
                throw parameters.invalidValueError(name, "a number")
            }
            return (name, value)
        }
        try await admin.alterQuotas(of: entity, limits)
    }
}
