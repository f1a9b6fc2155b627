internal import Configuration
internal import TextFormats
internal import ToolKit

extension ContainerConfiguration {
    /// Translates `port`, `host.name`, `advertised.host.name` and `advertised.port`, which Kafka 3 removed, to
    /// listeners.
    mutating func translateLegacyAddress() {
        // Kubernetes and `docker run --link` set KAFKA_PORT to a URL, which is not a setting.
        let port = properties["port"].flatMap { UInt16($0) }
        let advertisedPort = properties["advertised.port"].flatMap { UInt16($0) }
        let bindHost = properties["host.name"]
        let advertisedHost = properties["advertised.host.name"] ?? bindHost
        let hasAdvertised = properties["advertised.listeners"] != nil
        guard !hasAdvertised, advertisedHost != nil || advertisedPort != nil || port != nil
        else { return }
        if properties["listeners"] == nil {
            let address = HostAndPort(host: bindHost ?? "", port: port ?? 9092)
            properties["listeners"] = "PLAINTEXT://\(address)"
        } else if properties["advertised.host.name"] == nil, advertisedPort == nil {
            return
        }
        guard let listener = addresses("listeners").first(where: { $0.name == "PLAINTEXT" })
        else { return }
        let address = HostAndPort(
            host: advertisedHost ?? "", port: advertisedPort ?? listener.port)
        properties["advertised.listeners"] = "PLAINTEXT://\(address)"
        for key in ["port", "host.name", "advertised.host.name", "advertised.port"] {
            properties[key] = nil
        }
        if advertisedPort == nil, host.exists("/var/run/docker.sock") {
            notices.append(
                "This broker advertises port \(listener.port). It does not look up the published "
                    + "port through the Docker socket. If they differ, set KAFKA_ADVERTISED_PORT.")
        }
    }

    /// Prepares a broker that is configured for ZooKeeper to run as a single-node KRaft cluster
    /// (docs/design/tools-and-console.md).
    mutating func replaceZooKeeper() throws(ToolFailure) {
        guard let connect = properties["zookeeper.connect"] else { return }
        if Self.zooKeeperAuthorizers.contains(properties["authorizer.class.name"] ?? "") {
            properties["authorizer.class.name"] =
                "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
            notices.append(
                "StandardAuthorizer replaces the ZooKeeper authorizer. ACLs that are stored in "
                    + "ZooKeeper are not imported; add them with kafka-acls.sh --bootstrap-server.")
        }
        if properties["zookeeper.metadata.migration.enable"]?.lowercased() == "true" {
            throw .failed(
                "zookeeper.metadata.migration.enable=true is not supported. Finish the migration "
                    + "to KRaft with Kafka 3.9 first.")
        }
        guard properties["process.roles"] == nil else { return }

        // In ZooKeeper mode, -1 requests a generated ID and the KRaft settings have no effect.
        if properties["broker.id"] == "-1" { properties["broker.id"] = nil }
        properties["controller.quorum.voters"] = nil
        properties["controller.quorum.bootstrap.servers"] = nil
        properties["controller.listener.names"] = "STANDALONE"
        zooKeeperClaim = try ZooKeeperSingleBrokerGuard(
            connect: connect, brokerID: properties["broker.id"] ?? properties["node.id"],
            hostName: host.hostName)
        notices.append(
            "zookeeper.connect is set, but Martlet does not keep metadata in ZooKeeper. This "
                + "broker runs as a single-node cluster with its own controller.")
        guard host.exists(Self.scramCredentialsFile) else { return }
        let lines = try host.read(Self.scramCredentialsFile).split(separator: "\n")
        scramCredentials += lines.map(String.init)
    }

    /// The file in which the image's `kafka-configs.sh --zookeeper` stores SCRAM credentials before the broker starts.
    /// Each line is a value of `--add-scram`.
    private static let scramCredentialsFile = "/opt/kafka/config/scram-credentials"

    private static let zooKeeperAuthorizers = [
        "kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer",
    ]
}
