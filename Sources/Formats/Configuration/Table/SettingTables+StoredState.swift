/// The configs in which Martlet stores its own state (docs/design/formats.md). Martlet uses ordinary config records for
/// this state, because an Apache Kafka node would fail on an unknown type of metadata record.
///
/// These configs are not meant for users, and get special treatment:
///
/// - DescribeConfigs returns them only if the request asks for them by name.
/// - AlterConfigs keeps them even if the request omits them.
/// - They do not appear in the documentation, or in the suggestions for misspelled config names.
extension SettingTables {
    /// Returns true if the config `name` holds state that Martlet stores, rather than a user's setting.
    public static func isStoredState(_ name: String) -> Bool {
        // Match by prefix too, because a long list of deleted tiered topics is split across several configs, whose
        // names have a numeric suffix.
        storedStateNames.contains(name) || name.hasPrefix(deletedTieredTopicsName)
    }

    private static let deletedTieredTopicsName = "remote.log.storage.deleted.topics"

    /// The names of the configs in which Martlet stores internal state.
    ///
    /// All names except `restore.plan` come from the `Setting` definitions that validate config changes. `restore.plan`
    /// needs no such definition, because `martlet restore` writes this config directly into the metadata.
    private static let storedStateNames = Set(
        (clusterState + topicState).map(\.name) + [RestoreSettings.planName])

    /// The definitions of the cluster-wide configs in which Martlet stores internal state, such as the balancer's
    /// progress. The controller uses the definitions to validate new values. These configs take effect only if they are
    /// set dynamically for the whole cluster.
    @_optimize(none) static var clusterState: [Setting] {
        [
            .list(
                "balancer.request.drain", "", update: .clusterWide, isInternal: true,
                "Martlet only. The brokers that must hold no replicas."),
            .list(
                "balancer.request.decommission", "", update: .clusterWide, isInternal: true,
                "Martlet only. The brokers to drain, and to unregister once they have stopped."),
            .string(
                "balancer.request.rebalance", nil, update: .clusterWide, isInternal: true,
                "Martlet only. The ID of the rebalance in progress."),
            .list(
                "balancer.request.replication.factors", "", update: .clusterWide, isInternal: true,
                "Martlet only. The replication factor changes in progress, as topicId:factor."),
            .long(
                "balancer.request.throttle", nil, valid: .within(1024...Int64.max, or: -1),
                update: .clusterWide, isInternal: true,
                "Martlet only. Replaces balancer.throttle.bytes.per.second until the requested "
                    + "operations are complete."),
            .string(
                "balancer.state", nil, update: .clusterWide, isInternal: true,
                "Martlet only. The balancer's progress and moves as JSON."),
            .long(
                "quorum.recovery.offset", nil, update: .clusterWide, isInternal: true,
                "Martlet only. The metadata offset of the latest quorum recovery."),
            .list(
                "quorum.recovery.unconfirmed.brokers", "", update: .clusterWide, isInternal: true,
                "Martlet only. The brokers that delete no records until a quorum recovery is "
                    + "confirmed, or `*` for all nodes."),
            .list(
                deletedTieredTopicsName, "", update: .clusterWide, isInternal: true,
                "Martlet only. The IDs of the tiered topics that were deleted last."),
            .list(
                "remote.log.storage.owner.tokens", "", update: .clusterWide, isInternal: true,
                "Martlet only. The tokens that prove that this cluster owns its prefix of the bucket."
            ),
        ]
    }

    /// The definitions of the topic configs in which Martlet stores its own state. The controller validates changes of
    /// these configs against the definitions.
    @_optimize(none) static var topicState: [Setting] {
        [
            .long(
                RestoreSettings.producerName, nil, valid: .atLeast(0), isInternal: true,
                "Martlet only. While `martlet restore` fills the topic, the only producer that may write."
            ),
            .string(
                RestoreSettings.boundaryName, nil, isInternal: true,
                "Martlet only. The end offsets at which `martlet restore --attach` has restored the topic."
            ),
        ]
    }
}
