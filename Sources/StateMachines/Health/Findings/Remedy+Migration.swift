internal import Model

/// The remedies of `martlet migrate check` and `martlet connect check`, which prepare a migration from Apache Kafka.
extension Remedy {
    // MARK: The cluster

    package static let disableSyncsIfSlow = keepingData(
        "if the disks sync too slowly for your producers, set log.flush.before.ack=false")

    package static let monitorHTTPListener = keepingData(
        "set http.listener and add it to your monitoring before you replace a node")

    package static let migrateToKRaft = keepingData(
        "migrate to KRaft with Kafka 3.9 (KIP-866), then upgrade to Kafka 4")

    package static let raiseFeatureLevel = keepingData("raise it with kafka-features.sh upgrade")

    package static let lowerFeatureLevel = keepingData(
        "lower it with kafka-features.sh downgrade, or use a newer release of Martlet")

    package static let useNewerRelease = keepingData(
        "use a newer release of Martlet, because Kafka cannot lower metadata.version")

    /// The ways to migrate a cluster of Kafka 3 that has several nodes.
    package static let forKafka3Cluster = [
        keepingData(
            "run martlet migrate check on every node with only --config, stop Kafka on all nodes, and then "
                + "start Martlet on all nodes"),
        keepingData(
            "if the cluster must stay available, upgrade it to Kafka 4 first, and then replace one node at a time"
        ),
    ]

    package static func upgradeFeatures(to release: String) -> Remedy {
        keepingData(
            "when you no longer need a rollback to an older Kafka release, raise the feature levels",
            run: "martlet features upgrade --release-version \(release)")
    }

    package static let replaceIgnoredConfig = keepingData(
        "if you depend on this config, set its replacement or a valid value with martlet configs")

    package static let avoidDowntime = keepingData(
        "use three controllers and more replicas than min.insync.replicas, or plan a maintenance window"
    )

    package static let migrateWhenHealthy = keepingData(
        "run martlet doctor, and start the migration when the cluster is healthy")

    private static let convertMessageFormat = keepingData(
        "convert the records on each broker, after you stop Kafka and before you start Martlet",
        run: "martlet storage convert-message-format -c FILE")

    package static let forOldMessageFormats = [
        convertMessageFormat,
        keepingData("wait until retention has removed these records"),
        discarding(
            "the records in the old formats", "remove these records with kafka-delete-records.sh"),
    ]

    // MARK: Settings

    package static let forUnsupportedTieredStorage = [
        keepingData("use Aiven's plug-in with its S3 or file system back end"),
        discarding(
            "the remote records, when they expire",
            "set remote.log.copy.disable=true on the topics, wait until their remote segments expire, and "
                + "disable tiered storage"),
    ]

    package static let useBuiltInProvider = keepingData(
        "provide the values through the file, directory or environment config provider")

    package static let removeUnknownSetting = keepingData(
        "remove it, unless Kafka needs it after a rollback")

    package static let keepIgnoredSetting = keepingData(
        "none is needed; keep the setting for a rollback")

    package static func useValue(_ allowed: String) -> Remedy {
        keepingData("it must be \(allowed)")
    }

    package static let convertKeyStore = keepingData(
        "convert it with keytool -importkeystore -deststoretype PKCS12")

    // MARK: Java plug-ins

    package static let useStandardAuthorizer = keepingData(
        "express the rules as ACLs and use StandardAuthorizer")

    package static let useMappingRules = keepingData(
        "use ssl.principal.mapping.rules or sasl.kerberos.principal.to.local.rules")

    package static func replacePolicy(for subject: String) -> Remedy {
        keepingData("remove the policy, and restrict \(subject) with ACLs")
    }

    package static let replaceQuotaCallback = keepingData(
        "remove the callback, and set user and client quotas with martlet configs")

    package static let useRackAwareSelector = keepingData(
        "use RackAwareReplicaSelector, or remove the setting")

    package static let provideKeyFiles = keepingData(
        "remove it, and provide the keys as JKS, PKCS12 or PEM files")

    package static let configureOpenSSL = keepingData(
        "remove it, and configure the algorithms in OpenSSL")

    package static let scrapeMetrics = keepingData(
        "collect the metrics from /metrics on http.listener, in Prometheus format")

    package static func useBuiltIn(_ replacement: String) -> Remedy {
        keepingData("use the built-in \(replacement)")
    }

    // MARK: The way back to Apache Kafka

    package static let restartBeforeRollback = keepingData(
        "start Martlet, wait until its replicas are in sync, and stop it with SIGTERM")

    package static func replayJournal(of file: String) -> Remedy {
        keepingData(
            "copy the records into the segments",
            run: "martlet storage replay-journal "
                + Identifier(file).formattedAsShellOption("config"))
    }

    // MARK: Checks that could not run

    package static let correctCheckOptions = keepingData("correct --bootstrap-server or --config")

    package static func repeatCheck(_ condition: String? = nil) -> Remedy {
        keepingData("run the check again" + (condition.map { " \($0)" } ?? ""))
    }

    package static func correctCauseAndRepeatCheck(_ condition: String = "again") -> Remedy {
        keepingData("correct the cause, and run the check \(condition)")
    }

    package static let checkEveryNode = keepingData(
        "run this check with --config server.properties on every node")

    package static let checkRunningCluster = keepingData(
        "to replace one node at a time, run this check with --bootstrap-server; with Kafka 3, stop all nodes "
            + "before you start Martlet")

    package static let checkTieredStorageOnBrokers = keepingData(
        "run the check with --config on each broker, and martlet verify with --config once")

    package static let checkWorkerConfiguration = keepingData(
        "run this check with --worker-config worker.properties")

    package static let checkOnWorkerHost = keepingData(
        "run the check on a worker's host, with --worker-config and the worker's environment variables"
    )

    // MARK: Kafka Connect

    package static let reviewWorkerDefaults = keepingData(
        "set listeners, and read 'Differences from Kafka Connect' in docs/connect.md")

    package static let correctWorkerSetting = keepingData("correct or remove the setting")

    package static let correctConnectorFile = keepingData("correct the file")

    package static let correctFileOrCheckCluster = keepingData(
        "correct the file, or check the URL of the running cluster instead")

    /// Returns the remedy for a Kafka Connect connector that needs a Java class with no built-in equivalent in Martlet.
    ///
    /// - Parameter isConnectorClass: True if the missing class is the connector class. False if it is a plug-in that
    ///   the connector uses.
    package static func keepOnJavaWorker(isConnectorClass: Bool) -> Remedy {
        keepingData(
            (isConnectorClass ? "" : "use a built-in plug-in instead, or ")
                + "keep this connector on a Java worker, which works with Martlet's brokers")
    }

    package static let correctConnector = keepingData(
        "correct the cause, or keep this connector on a Java worker")

    package static let removeUnusedConnectorSetting = keepingData(
        "remove the setting if the connector does not depend on it")

    /// Returns the remedy that converts a PostgreSQL replication slot to the `pgoutput` plug-in.
    ///
    /// - Parameter isCertain: False if the check could not determine whether the connector has a slot.
    package static func convertSlot(isCertain: Bool) -> Remedy {
        keepingData(
            (isCertain ? "" : "if the connector has run before, ")
                + "run martlet connect convert-slot before the takeover")
    }
}
