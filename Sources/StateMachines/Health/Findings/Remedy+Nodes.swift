package import Model

/// The remedies for nodes, the quorum and disks.
extension Remedy {
    /// Returns the IDs with their noun, such as `node 1` or `nodes 2, 3`.
    private static func nodeList(_ ids: [BrokerID]) -> String {
        (ids.count == 1 ? "node " : "nodes ") + brokerIDList(ids)
    }

    // MARK: Processes

    static func startBrokers(_ ids: [BrokerID]) -> Remedy {
        .keepingData(
            "start broker \(brokerIDList(ids)); if it exits or does not join, read its log")
    }

    static func startBrokersUnlessRunning(_ ids: [BrokerID]) -> Remedy {
        .keepingData(
            "check whether the process is running; start broker \(brokerIDList(ids)) if it is not, and "
                + "otherwise read its log")
    }

    static func examineRunningNodes(_ ids: [BrokerID]) -> Remedy {
        .keepingData(
            ids.count == 1
                ? "\(nodeList(ids)) is running, so fix its other findings, or read its log and check its disks "
                    + "and its network path to the other nodes"
                : "\(nodeList(ids)) are running, so fix their other findings, or read their logs and check their "
                    + "disks and their network paths to the other nodes")
    }

    static func restartFrozenBrokers(_ ids: [BrokerID]) -> Remedy {
        .keepingData(
            "check the process of broker \(brokerIDList(ids)), its log and its disks, and restart the broker "
                + "if it does not recover")
    }

    static func checkSilentBroker(_ id: BrokerID) -> Remedy {
        .keepingData(
            "check that the process of broker \(id.rawValue) is running, and that this machine reaches the address in "
                + "its advertised.listeners")
    }

    static func readLog(of id: BrokerID) -> Remedy {
        .keepingData("read the log of node \(id.rawValue), and check its disks")
    }

    static func replaceBrokers(_ ids: [BrokerID]) -> Remedy {
        .keepingData(
            "if it is permanently lost, replace broker \(brokerIDList(ids)) with a newly formatted node that has "
                + "the same node ID, which then copies the records from the leaders")
    }

    static func decommission(_ id: BrokerID) -> Remedy {
        .keepingData(
            "if the broker will not return, copy its replicas to the other brokers",
            run: "martlet cluster decommission --id \(id.rawValue)")
    }

    static let stopDuplicate = keepingData(
        "stop the second process; to run that process as a new broker, give it its own node.id and newly "
            + "formatted log directories")

    // MARK: Connections

    private static let quorumHint =
        "a broker serves only after it has registered with a controller, so if its process is running, read the "
        + "quorumUnavailable events in its log"

    package static let resumeFrozenServers = keepingData(
        "check that the port is a broker's listener and not its HTTP port, resume or restart the broker's process, "
            + "or list more brokers in --bootstrap-server; \(quorumHint)"
    )

    /// Returns the advice to print when a tool cannot reach any bootstrap server.
    ///
    /// - Parameter wasAccepted: True if a server has accepted the connection. The advice then also mentions the
    ///   broker's connection limits and the client's security settings.
    package static func reachServers(wasAccepted: Bool) -> Remedy {
        let security =
            "; a broker that has reached its limit of connections or open files closes new connections, and reports "
            + "connections-rejected in its metrics; a SASL or TLS listener also requires security.protocol in "
            + "the client configuration"
        return .keepingData(
            "check the host and port, list the other brokers in --bootstrap-server or MARTLET_BOOTSTRAP_SERVER, "
                + "or start the brokers (`martlet up` starts a local cluster); \(quorumHint)"
                + (wasAccepted ? security : ""))
    }

    static func advertiseReachableAddress(of id: BrokerID) -> Remedy {
        .keepingData(
            "set advertised.listeners of broker \(id.rawValue) to an address that this machine reaches, or "
                + "publish or open the broker's port")
    }

    static let connectThroughPublishedPort = keepingData(
        "if only other machines reach the address, as with a container's published port, connect a client from there"
    )

    static func advertiseOwnAddress(of id: BrokerID) -> Remedy {
        .keepingData(
            "correct advertised.listeners of broker \(id.rawValue); brokers that share a host need different ports"
        )
    }

    static func connectToControllers(_ id: BrokerID) -> Remedy {
        .keepingData(
            "check the network from broker \(id.rawValue) to the controller listeners, and read its log"
        )
    }

    static let checkLinks = keepingData(
        "check the advertised listeners of these nodes, their credentials, and the firewall rules between them"
    )

    static let correctBootstrapServers = keepingData(
        "correct the list of bootstrap servers, or find out which node was formatted with a new cluster ID"
    )

    static func renewCertificate(ofNode id: BrokerID) -> Remedy {
        .keepingData(
            "write a renewed certificate to the key store of node \(id.rawValue), which loads it within seconds"
        )
    }

    static let renewCertificateAuthority = keepingData(
        "if that date belongs to a CA certificate in the trust store, replace the CA certificate in the trust stores "
            + "of the nodes and the clients; the nodes load their trust stores within seconds")

    static let restartWithRenewedCertificate = keepingData(
        "if the cluster no longer accepts commands, renew the key stores and trust stores of all nodes, and then "
            + "restart the nodes; their data is intact")

    static func correctClock(of id: BrokerID) -> Remedy {
        .keepingData("if the time of node \(id.rawValue) is wrong, synchronize its clock with NTP")
    }

    static let synchronizeClocks = keepingData("synchronize both clocks with NTP")

    static let correctProducerClock = keepingData(
        "correct the clock of the producer, or limit message.timestamp.after.max.ms; the note remains until the "
            + "timestamps have passed or the records are deleted")

    package static let repeatWithLongerTimeout = keepingData(
        "if the network or a machine is slow, repeat the check with a higher --timeout-ms")

    /// Returns the remedy for a part of the cluster that could not be inspected for the given reason.
    static func repeatCheck(after reason: String) -> Remedy {
        FailureEvidence(reason) == .timeout
            ? .repeatWithLongerTimeout
            : .keepingData(
                "repeat the check, with a principal that has the Describe permission on the cluster"
            )
    }

    static let repeatWithConfigPermission = keepingData(
        "repeat the check, with a principal that has the DescribeConfigs permission on the cluster and the topics"
    )

    static let repeatWithTopicPermission = keepingData(
        "repeat the check, with a principal that has the Describe permission on all topics, including internal topics"
    )

    static let repeatWithGroupPermission = keepingData(
        "repeat the check, with a longer timeout or with a principal that has the Describe permission on the "
            + "groups")

    static func reachController(_ id: BrokerID) -> Remedy {
        .keepingData(
            "check that the brokers can open new connections to controller \(id.rawValue), and read its log"
        )
    }

    static let repeatAfterOtherFindings = keepingData(
        "fix the other findings, or check the network path to the brokers, and then run the check again"
    )

    static let examineKafkaNodes = keepingData(
        "monitor these nodes with their own metrics, and run this command on their machines",
        run: "martlet doctor --config FILE")

    // MARK: Limits

    /// The recommended minimum of the file descriptor limit, which covers both files and connections.
    package static let descriptorLimitMin = 100_000

    package static let raiseDescriptorLimit = keepingData(
        "raise the open file limit to \(descriptorLimitMin) or more (LimitNOFILE= in systemd, ulimit -n in a shell, "
            + "ulimits in Compose), and restart the node")

    package static let closeUnusedConnections = keepingData(
        "stop or correct any client that opens connections without closing them")

    package static let raiseConnectionLimits = keepingData(
        "raise max.connections, max.connections.per.ip or max.connection.creation.rate, which takes effect "
            + "without a restart")

    package static let raiseMemoryLimit = keepingData(
        "raise the node's memory limit, and restart the node")

    // MARK: Quorum

    package static func startControllers(_ ids: [BrokerID]) -> Remedy {
        let action =
            ids.isEmpty
            ? "start the controllers that are down, or restore the network to them"
            : "start or resume \(nodeList(ids)) and any other controller that is down"
        return .keepingData(
            "\(action); a majority of the controllers must run and reach each other")
    }

    package static let connectVoters = keepingData(
        "start the unreachable controller if it is down; otherwise check its advertised controller listener, the "
            + "network path from the other controllers and the firewall rules")

    static let checkControllerDisks = keepingData(
        "if a controller's process is running, check whether the disk of its metadata log is full or stalled"
    )

    package static let recoverQuorum = discarding(
        "the metadata changes that the surviving copy lacks",
        "only if the disks of a majority are lost for good, stop a surviving node and plan a recovery",
        run: "martlet storage recover-quorum -c FILE --dry-run")

    static func replaceVoter(_ id: BrokerID, oldDirectory: DirectoryID) -> Remedy {
        .keepingData(
            "remove the old voter and add the node again, with the file of node \(id.rawValue) on its machine",
            run: "martlet metadata-quorum remove-controller --controller-id \(id.rawValue) "
                + "--controller-directory-id=\(oldDirectory) && "
                + "martlet metadata-quorum --command-config FILE add-controller")
    }

    static let addVoter = keepingData(
        "if an observer is a controller, add it as a voter, with the file of that node on its machine",
        run: "martlet metadata-quorum --command-config FILE add-controller")

    package static let forClusterIDMismatch = [
        keepingData(
            "if the address belongs to another cluster, correct the addresses of the controllers"),
        discarding(
            "the data of that node",
            "if a new node was formatted with a wrong cluster ID, stop it, empty its directories, and format them "
                + "with the ID that martlet cluster cluster-id prints"),
    ]

    package static func resizeQuorum(from count: Int) -> Remedy {
        .keepingData(
            count <= 2
                ? "run three controllers to tolerate one failure"
                : "run \(count - 1) or \(count + 1) controllers")
    }

    static let compareQuorums = keepingData(
        "read the controllers' logs and compare their quorum settings; if there are two quorums, stop the quorum "
            + "that lacks your topics, and do not delete any directory")

    static let compareMetadata = keepingData(
        "list the topics on each node, and stop the nodes on which topics are missing; do not delete any data "
            + "directory")

    package static let confirmRecovery = discarding(
        "whatever the recovered retention and cleanup configs and the list of deleted topics allow",
        "after these checks, let the brokers resume their deletions",
        run: "martlet metadata-quorum confirm-recovery")

    package static let reviewRecoveredConfigs = keepingData(
        "repeat the recent changes of retention and cleanup configs, and undelete the deleted topics that were in use",
        run: "martlet configs --describe --entity-type topics")

    // MARK: Disks

    static func repairDirectory(of id: BrokerID) -> Remedy {
        .keepingData("repair or mount the disk, and restart node \(id.rawValue)")
    }

    /// The remedy that replaces a failed log directory without data loss. The remedy applies if every partition in the
    /// directory has its leader on another broker.
    static let replaceRedundantDirectory = keepingData(
        replaceDirectory.action + ", which then copies the records from the leaders")

    static let replaceDirectory = discarding(
        "the records that no other broker has",
        "if the disk is lost, format an empty disk in its place or remove the directory from log.dirs, and restart "
            + "the node"
    )

    package static let checkSlowDisk = keepingData(
        "check whether the node lacks CPU time, and check the disk's health and its I/O limits; move the replicas "
            + "only if the operating system also reports a high latency for the disk")

    package static let checkSlowLink = keepingData(
        "check the network path and the load of that broker; if the distance to the broker explains the latency, "
            + "raise replica.slow.threshold.ms")

    package static let enlargeDisk = keepingData(
        "enlarge the file system, or remove files that do not belong to the node; never delete segment files"
    )

    static let moveReplicasAway = keepingData(
        "add a broker or a disk, and move replicas to it", run: "martlet cluster rebalance")

    static func releaseUploadedSegments(of topic: Identifier) -> Remedy {
        .keepingData(
            "delete the local copies of the segments of \(topic) that are already in tiered storage",
            run: "martlet configs --alter \(topic.formattedAsShellOption("topic")) "
                + "--add-config local.retention.bytes=1")
    }

    static let enlargeSegments = keepingData(
        "raise segment.bytes and segment.ms of topics that roll many small segments, because each segment needs "
            + "several inodes")

    package static let purgeDeletedTopics = discarding(
        "the deleted topics, which can then no longer be undeleted",
        "find the deleted topics that still have files, and remove them with --purge",
        run: "martlet topics --describe --deleted")

    static let lowerRetention = discarding(
        "the oldest records",
        "lower retention.bytes or retention.ms of a large topic; retention deletes only whole segments, so a "
            + "partition with a single segment needs retention.ms and loses all its records")
}
