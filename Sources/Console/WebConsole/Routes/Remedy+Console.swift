internal import Diagnostics
internal import Health

extension Remedy {
    /// Replacement texts for the remedies that mention a command-line option of the tool that prints them. The web
    /// console shows these texts instead, because its users do not run that tool.
    private static let consoleActions: [Remedy: String] = [
        .resumeFrozenServers:
            "resume or restart the processes of the brokers, and read their logs",
        .reachServers(wasAccepted: false):
            "start the brokers, and check that the console's machine can reach their listeners",
        .reachServers(wasAccepted: true):
            "check that the brokers have not reached their limit of connections or open files, and that the "
            + "console uses the security protocol of their listener",
        .repeatWithLongerTimeout: "if the network or a machine is slow, run the check again later",
        .raiseThrottle:
            "wait, or raise leader.replication.throttled.rate and follower.replication.throttled.rate",
        .purgeDeletedTopics: "open Deleted topics, and purge the topics that still have files",
    ]

    /// The remedy as the console shows it.
    var forConsole: Remedy {
        Self.consoleActions[self].map { Remedy(action: $0, command: nil, loss: loss) } ?? self
    }
}
