extension SettingTables {
    /// The settings for node roles and the controller quorum.
    @_optimize(none) static var quorum: [Setting] {
        [
            .int(
                "broker.heartbeat.interval.ms", 200, valid: .atLeast(1),
                "How often a broker sends a heartbeat to the active controller. Kafka's default "
                    + "is 2000."),
            .int(
                "broker.session.timeout.ms", 2000, valid: .atLeast(1),
                "Time without a heartbeat after which a broker is fenced. Must be at least three "
                    + "heartbeat intervals. Kafka's default is 9000."),
            .list(
                "controller.listener.names", nil, isRequired: true,
                "Names of the controller listeners. Nodes connect to the quorum through the "
                    + "first one."),
            .long(
                "controller.performance.always.log.threshold.ms", 2000, valid: .atLeast(0),
                isInternal: true,
                "Controller events that take longer are logged."),
            .long(
                "controller.performance.sample.period.ms", 60_000, valid: .atLeast(100),
                isInternal: true,
                "How often the slowest controller event is logged."),
            .int(
                "controller.quorum.append.linger.ms", 25, valid: .atLeast(0),
                "How long the quorum leader accumulates records before it syncs them."),
            .boolean(
                "controller.quorum.auto.join.enable", false,
                "Whether a controller that is not a voter adds itself to the voter set."),
            .boolean(
                "controller.quorum.auto.format.enable", false,
                "Martlet only. `server-start` formats empty log directories as a new single-node "
                    + "cluster. For development only; the node must be the only controller."),
            .boolean(
                "controller.quorum.wait.for.all.voters", true,
                "Martlet only. A controller with an empty metadata log votes only after all voters "
                    + "have reported their logs. If false, a majority of empty voters forms a new "
                    + "cluster, even if another node has the metadata of an existing cluster."),
            .list(
                "controller.quorum.bootstrap.servers", "", valid: .listOfNonEmpty,
                "Bootstrap endpoints of a dynamic controller quorum, as host:port,…."),
            .int(
                "controller.quorum.election.backoff.max.ms", 1000, valid: .atLeast(0),
                "Maximum backoff before a successor starts an election after the leader resigns."),
            .int(
                "controller.quorum.election.timeout.ms", 300, valid: .atLeast(0),
                "Minimum election timeout. The actual timeout is random, up to twice this value. "
                    + "Kafka's default is 1000."),
            .int(
                "controller.quorum.fetch.max.bytes", 1_048_576, valid: .atLeast(1),
                "Maximum number of metadata log bytes in one Fetch response."),
            .int(
                "controller.quorum.fetch.snapshot.max.bytes", 1_048_576, valid: .atLeast(1),
                "Maximum number of bytes in one FetchSnapshot response."),
            .int(
                "controller.quorum.fetch.timeout.ms", 1000, valid: .atLeast(0),
                "Time without a successful fetch after which a follower starts an election. A "
                    + "leader resigns after 1.5 times this value without fetches from a majority. "
                    + "Kafka's default is 2000."),
            .int(
                "controller.quorum.request.timeout.ms", 2000, valid: .atLeast(0),
                "Timeout for requests within the controller quorum."),
            .int(
                "controller.quorum.retry.backoff.ms", 20, valid: .atLeast(0),
                "Backoff before a failed quorum request is retried."),
            .list(
                "controller.quorum.voters", "", valid: .listOfNonEmpty,
                "Voters of a static quorum, as id@host:port,…. Leave it empty for a dynamic quorum."
            ),
            .int(
                "initial.broker.registration.timeout.ms", 60_000,
                "Time after which a broker shuts down if it cannot register with the active controller. "
                    + "The time does not run while the broker knows no active controller."),
            .int(
                "node.id", nil, valid: .atLeast(0), synonyms: ["broker.id"], isRequired: true,
                "Id of this node. It must be unique among all brokers and controllers."),
            .list(
                "process.roles", nil, valid: .listOf(["broker", "controller"]), isRequired: true,
                "Roles of this node: broker, controller or both."),
            .string(
                "sasl.mechanism.controller.protocol", "GSSAPI",
                "SASL mechanism for connections to controllers."),
            .long(
                "server.max.startup.time.ms", .max, valid: .atLeast(0), isInternal: true,
                "Maximum time that startup may take before it fails."),
        ]
    }
}
