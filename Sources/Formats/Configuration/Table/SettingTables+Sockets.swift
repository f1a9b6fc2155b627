extension SettingTables {
    /// The settings for listeners, sockets and threads.
    @_optimize(none) static var sockets: [Setting] {
        [
            .list(
                "advertised.listeners", nil,
                "Addresses advertised to clients and other brokers. Defaults to listeners."),
            .int(
                "connection.failed.authentication.delay.ms", 100, valid: .atLeast(0),
                "Delay before a connection is closed after a failed authentication. It slows "
                    + "down password guessing."),
            .long(
                "connections.max.idle.ms", 600_000,
                "Time after which an idle connection is closed."),
            .string(
                "http.listener", "127.0.0.1:9644",
                "Martlet only. Address of the HTTP endpoint for metrics, readiness, liveness and "
                    + "the web console. An empty value disables it."
            ),
            .string(
                "metrics.listener", "",
                "Martlet only. Address of a second HTTP endpoint for metrics, readiness and "
                    + "liveness. On a node with authentication or an authorizer, only this endpoint "
                    + "serves the series with names of topics, groups, users and clients."
            ),
            .string(
                "listener.security.protocol.map",
                "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
                update: .perBroker,
                "Protocol of each listener: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL."),
            .list(
                "listeners", "PLAINTEXT://:9092", update: .perBroker,
                "Addresses to listen on, as NAME://host:port,…. An empty host binds all interfaces."
            ),
            .int(
                "max.connection.creation.rate", .max, valid: .atLeast(0), update: .clusterWide,
                "Maximum number of new connections per second to a broker or, with a listener "
                    + "prefix, to one listener. Further connections wait."),
            .int(
                "max.connections", .max, valid: .atLeast(0), update: .clusterWide,
                "Maximum number of connections to a broker or, with a listener prefix, to one listener."
            ),
            .int(
                "max.connections.per.ip", .max, valid: .atLeast(0), update: .clusterWide,
                "Maximum number of connections from one IP address."),
            .string(
                "max.connections.per.ip.overrides", "", valid: .connectionsByAddress,
                update: .clusterWide,
                "Per-address overrides of max.connections.per.ip. Host names are resolved at startup "
                    + "and when a dynamic config changes."
            ),
            .int(
                "num.network.threads", 3, valid: .atLeast(1), update: .clusterWide,
                "Number of network threads in Kafka. Martlet accepts it, but serves connections on "
                    + "its event loops (num.event.loops)."),
            .long(
                "queued.max.request.bytes", -1,
                "Maximum bytes of client requests in memory before the broker stops reading. -1 "
                    + "means 256 MiB, or less under a container's memory limit."),
            .int(
                "queued.max.requests", 500, valid: .atLeast(1),
                "Size of Kafka's request queue. Martlet accepts it, but has no such queue and "
                    + "limits each connection to 256 requests."),
            .int(
                "socket.listen.backlog.size", 4096, valid: .atLeast(1),
                "Maximum number of pending connections per listening socket."),
            .int(
                "socket.receive.buffer.bytes", 102_400,
                "Socket receive buffer size, or -1 for the kernel's automatic tuning. The default "
                    + "applies only to connections that send Produce requests for 64 or more "
                    + "partitions; the kernel tunes the others."),
            .int(
                "socket.request.max.bytes", 104_857_600, valid: .atLeast(1),
                "Maximum request size. A larger request closes the connection. A container's "
                    + "memory limit can lower this size."),
            .int(
                "socket.send.buffer.bytes", -1,
                "Socket send buffer size, or -1 for the kernel's automatic tuning."),
        ]
    }
}
