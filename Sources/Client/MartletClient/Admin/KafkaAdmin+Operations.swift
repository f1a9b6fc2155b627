internal import ClientRuntime
internal import Model

// MARK: - ACLs

extension KafkaAdmin {
    /// Creates ACLs. Creating an ACL that already exists has no effect.
    ///
    /// - Throws: ``KafkaError`` with the protocol error `SECURITY_DISABLED` if the cluster has no authorizer.
    public func createACLs(_ acls: [ACL]) async throws {
        try await translatingErrors { try await base.createAcls(acls.map(\.binding)) }
    }

    /// Returns the ACLs of one principal, such as `User:ann`, or all ACLs if `principal` is nil.
    ///
    /// - Throws: ``KafkaError``, with the protocol error `SECURITY_DISABLED` if the cluster has no authorizer, or
    ///   `CancellationError`.
    public func listACLs(principal: String? = nil) async throws -> [ACL] {
        let filter = AclBindingFilter(principal: principal.map { Identifier($0) })
        return try await translatingErrors { try await base.describeAcls(filter) }.map {
            try ACL($0)
        }
    }

    /// Deletes exactly these ACLs, and returns the ACLs that existed.
    ///
    /// - Throws: ``KafkaError``, with the protocol error `SECURITY_DISABLED` if the cluster has no authorizer, or
    ///   `CancellationError`.
    @discardableResult
    public func deleteACLs(_ acls: [ACL]) async throws -> [ACL] {
        let filters = acls.map(\.binding).map {
            AclBindingFilter(
                kind: $0.kind, name: $0.name, pattern: $0.pattern, principal: $0.principal,
                host: $0.host,
                operation: $0.operation, permission: $0.permission)
        }
        return try await translatingErrors { try await base.deleteAcls(filters) }.map {
            try ACL($0)
        }
    }
}

// MARK: - Quotas

extension KafkaAdmin {
    /// Returns all client quotas by entity and by name, such as `producer_byte_rate` (KIP-546).
    ///
    /// - Throws: ``KafkaError`` if the broker rejects the request or the operation times out, or `CancellationError`.
    public func listQuotas() async throws -> [QuotaEntity: [String: Double]] {
        let entries = try await translatingErrors {
            try await base.describeQuotas([], isStrict: false)
        }
        return entries.reduce(into: [:]) { quotas, entry in
            for (name, limit) in entry.limits {
                quotas[QuotaEntity(entry.entity), default: [:]][name] = limit
            }
        }
    }

    /// Changes some quotas of an entity atomically. A nil value removes the quota.
    ///
    /// - Throws: ``KafkaError`` if the broker rejects the request or the operation times out, or `CancellationError`.
    public func alterQuotas(of entity: QuotaEntity, _ changes: [String: Double?]) async throws {
        let limits = changes.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
        try await translatingErrors { try await base.alterQuotas(of: entity.components, limits) }
    }
}

// MARK: - Reassignments

extension KafkaAdmin {
    /// Starts moving a partition to the brokers `replicas`, of which the first is the preferred leader (KIP-455).
    ///
    /// - Throws: ``KafkaError``, with the protocol error `INVALID_REPLICA_ASSIGNMENT` if a broker is unknown or
    ///   repeated, or `CancellationError`.
    public func reassign(_ partition: TopicPartition, to replicas: [Int32]) async throws {
        try await alterReassignment(of: partition, replicas: replicas.map { BrokerID($0) })
    }

    /// Cancels a partition's reassignment, and restores its previous replicas.
    ///
    /// - Throws: ``KafkaError`` with the protocol error `NO_REASSIGNMENT_IN_PROGRESS` if the partition is not being
    ///   reassigned.
    public func cancelReassignment(of partition: TopicPartition) async throws {
        try await alterReassignment(of: partition, replicas: nil)
    }

    /// Returns the target replicas of each partition whose reassignment is in progress.
    ///
    /// - Throws: ``KafkaError`` if the broker rejects the request or the operation times out, or `CancellationError`.
    public func listReassignments() async throws -> [TopicPartition: [Int32]] {
        try await translatingErrors { try await base.listReassignments() }.reduce(into: [:]) {
            $0[TopicPartition($1.partition)] = $1.target.map(\.rawValue)
        }
    }

    private func alterReassignment(of partition: TopicPartition, replicas: [BrokerID]?) async throws
    {
        try await translatingErrors {
            let results = try await base.alterReassignments([(partition.validated(), replicas)])
            if let failure = results.first?.failure { throw failure }
        }
    }
}
