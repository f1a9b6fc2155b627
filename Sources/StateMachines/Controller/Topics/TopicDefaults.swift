internal import Configuration

/// The defaults for the topic configs that affect elections. They are cached because every election reads them.
struct TopicDefaults: Sendable {
    let minInSync: Int
    let allowsUncleanElection: Bool

    init(_ settings: BrokerSettings) {
        minInSync = settings.int("min.insync.replicas")
        allowsUncleanElection = settings.flag("unclean.leader.election.enable")
    }
}
