internal import ClientRuntime
internal import Model
internal import Ports
internal import ToolKit

/// The executor of the validated changes of `martlet apply`. It reports each change when the cluster has accepted it,
/// and stops at the first failure.
struct PlanExecutor {
    let admin: Admin
    let entropy: any RandomSource
    let reassignment: ThrottledReassignment
    let report: @Sendable (String) -> Void

    /// Applies the changes to the cluster in order.
    ///
    /// - Throws: `failed` with a list of the changes whose outcome is unknown and of the changes that were not
    ///   attempted.
    func execute(_ changes: [ResourceChange]) async throws(ToolFailure) {
        var done = 0
        for batch in ResourceChange.batches(of: changes) {
            do { try await execute(batch: batch) } catch {
                let remaining = changes[(done + batch.count)...]
                let lines =
                    batch.map { "not confirmed: \($0.summary)" }
                    + remaining.map { "not attempted: \($0.summary)" } + [
                        "error: \(error)",
                        "Of \(changes.count) changes, \(done) were applied, \(batch.count) may have "
                            + "been applied, and \(remaining.count) were not attempted. Correct the "
                            + "cause, and run the command again to apply the rest.",
                    ]
                throw .failed(lines.joined(separator: "\n"))
            }
            done += batch.count
            report(batch.map { "applied: \($0.summary)" }.joined(separator: "\n"))
        }
    }

    private func execute(batch: [ResourceChange]) async throws(ClientError) {
        switch batch[0] {
        case .createTopic: try await admin.createTopics(batch.compactMap(\.createdTopic?.newTopic))
        case .removeThrottle: try await reassignment.resume(batch)
        case .changeReplicationFactor: try await reassignment.run(batch)
        case .alterConfigs: try await admin.alterTopicConfigs(batch, validateOnly: false)
        case .addPartitions(let topic, _, let count):
            try await admin.createPartitions(of: topic.name, count: Int32(count))
        case .deleteTopic(_, let id): try await admin.deleteTopic(id: id)
        case .setPassword(let user, let password):
            let credential = ScramCredentialChange.set(
                .sha512, password: password.text, salt: ScramDefaults.salt(entropy),
                iterations: ScramDefaults.iterations)
            try await admin.alterScramCredentials(of: user, [credential])
        case .deleteCredentials(let user, let mechanisms):
            // Kafka rejects a request that has two changes for one user.
            for mechanism in mechanisms {
                try await admin.alterScramCredentials(of: user, [.delete(mechanism)])
            }
        case .alterQuotas(let user, let edits):
            try await admin.alterQuotas(
                of: [QuotaEntityComponent(.user, user)], edits.map { ($0.key, $0.new) })
        case .createAcl: try await admin.createAcls(batch.compactMap(\.acl))
        case .deleteAcl:
            _ = try await admin.deleteAcls(
                batch.compactMap(\.acl).map {
                    AclBindingFilter(
                        kind: $0.kind, name: $0.name, pattern: $0.pattern, principal: $0.principal,
                        host: $0.host, operation: $0.operation, permission: $0.permission)
                })
        }
    }
}
