public import Observability

/// The settings of all clients of one cluster.
///
/// The typed fields cover the common settings. ``properties`` accepts Kafka's property names for these and for all
/// other settings. A typed field that is not nil overrides its property. <doc:Configuration> lists the properties.
///
/// ```swift
/// var configuration = KafkaConfiguration(bootstrapServers: ["broker:9093"])
/// configuration.tls = .init(trustedCertificatesFile: "/etc/kafka/ca.pem")
/// configuration.sasl = .scramSHA512(username: "billing", password: password)
/// configuration.producer.compression = .zstd
/// configuration.properties["max.request.size"] = "4194304"
/// ```
public struct KafkaConfiguration: Sendable {
    /// The `host:port` addresses of some brokers, from which the client discovers the others (`bootstrap.servers`).
    public var bootstrapServers: [String]
    /// The name that identifies this application in the broker's logs and quotas (`client.id`).
    public var clientID: String?
    /// The TLS settings. If this field and `security.protocol` are unset, connections are not encrypted.
    public var tls: TLS?
    /// The SASL credentials. If this field and `security.protocol` are unset, the client does not authenticate.
    public var sasl: SASL?
    /// The settings of producers.
    public var producer = ProducerOptions()
    /// The settings of consumers.
    public var consumer = ConsumerOptions()
    /// The timeout of an admin operation or an offset commit, including retries (`default.api.timeout.ms`, 60 seconds).
    public var operationTimeout: Duration?
    /// How long a consumer may take to commit and leave its group at the end of its scope, and how long a cancelled
    /// producer may take to deliver its buffered records.
    public var shutdownTimeout = Duration.seconds(30)
    /// The destination of log events, or nil to discard them. By default, warnings and errors go to standard error.
    ///
    /// The events include failed connections, retries, rebalances, a lost group membership and skipped records.
    public var logger: (any KafkaLogger)? = StandardErrorLogger()
    /// The destination of metrics, or nil to report no metrics.
    public var metrics: (any KafkaMetricsRecorder)?
    /// The time between two reports to ``metrics``, from 10 milliseconds to 1 day. A closing client also reports.
    public var metricsInterval = Duration.seconds(5)
    /// Additional settings, keyed by Kafka's property names. A value may contain the variables of the providers in
    /// `config.providers`, such as `${env:PASSWORD}` (KIP-297, KIP-421).
    public var properties: [String: String] = [:]

    /// Creates a configuration with default settings. Each bootstrap server has the form `host:port`.
    public init(bootstrapServers: [String]) { self.bootstrapServers = bootstrapServers }

    /// Creates a configuration from Kafka's property names, which must include `bootstrap.servers`.
    public init(properties: [String: String]) {
        bootstrapServers = []
        self.properties = properties
    }
}

extension KafkaConfiguration {
    /// The settings of producers. A nil field uses its Kafka property or, if the property is unset, the default. Each
    /// field's comment gives the property and the default in parentheses.
    public struct ProducerOptions: Hashable, Sendable {
        /// The replicas that must have a record before it counts as written (`acks`, all).
        public var acks: Acks?
        /// The codec of record batches (`compression.type`, uncompressed).
        public var compression: Compression?
        /// How long a batch waits for more records (`linger.ms`, 5 milliseconds).
        public var linger: Duration?
        /// The size in bytes at which a batch is sent without waiting (`batch.size`, 16 KiB).
        public var batchSize: Int?
        /// How long the producer retries a record (`delivery.timeout.ms`, 2 minutes).
        public var deliveryTimeout: Duration?
        /// How long a transaction may stay open before the broker aborts it (`transaction.timeout.ms`, 1 minute).
        public var transactionTimeout: Duration?
    }

    /// The settings of consumers. A nil field uses its Kafka property or, if the property is unset, the default.
    public struct ConsumerOptions: Hashable, Sendable {
        /// Where to start in a partition without a committed offset (`auto.offset.reset`, latest).
        public var offsetReset: OffsetReset?
        /// Whether records of open and aborted transactions are returned (`isolation.level`, read uncommitted).
        public var isolationLevel: IsolationLevel?
        /// Whether the consumer commits processed records periodically and when it leaves (`enable.auto.commit`, true).
        public var commitsAutomatically: Bool?
        /// The rebalance protocol (`group.protocol`, classic).
        public var groupProtocol: GroupProtocol?
    }

    /// The acknowledgement that a producer requires.
    public enum Acks: String, Hashable, Sendable {
        /// The broker sends no response, so records can be lost without an error.
        case unacknowledged = "0"
        /// The partition's leader has the record.
        case leader = "1"
        /// All in-sync replicas have the record. Only this level prevents duplicates and allows transactions.
        case all
    }

    /// A compression codec for record batches.
    public enum Compression: String, Hashable, Sendable {
        /// Batches are not compressed.
        case uncompressed = "none"
        /// The gzip format, which compresses well and is the slowest codec.
        case gzip
        /// The Snappy format, which is fast.
        case snappy
        /// The LZ4 format, which is fast.
        case lz4
        /// The Zstandard format, which compresses well (KIP-110).
        case zstd
    }

    /// The position of a consumer in a partition that has no valid committed offset.
    public enum OffsetReset: String, Hashable, Sendable {
        /// The oldest record that the partition retains.
        case earliest
        /// The next record to be written.
        case latest
        /// The consumer throws an error.
        case fail = "none"
    }

    /// The visibility of transactional records.
    public enum IsolationLevel: String, Hashable, Sendable {
        /// The consumer reads all records, including those of open and aborted transactions.
        case readUncommitted = "read_uncommitted"
        /// The consumer skips aborted transactions, and waits at the first record of an open transaction.
        case readCommitted = "read_committed"
    }

    /// A consumer group's rebalance protocol.
    public enum GroupProtocol: String, Hashable, Sendable {
        /// A member computes the assignment.
        case classic
        /// The broker computes the assignment, and members rebalance independently (KIP-848).
        case consumer
    }

    /// TLS settings with PEM files. For other formats, use the `ssl.*` properties.
    public struct TLS: Sendable {
        /// A file with the certificate authorities to trust, or nil to use the system's trust store.
        public var trustedCertificatesFile: String?
        /// A file with the client's private key and certificate chain for mutual TLS, or nil.
        public var identityFile: String?

        /// Creates TLS settings. With the defaults, the client trusts the system's authorities and has no certificate.
        public init(trustedCertificatesFile: String? = nil, identityFile: String? = nil) {
            self.trustedCertificatesFile = trustedCertificatesFile
            self.identityFile = identityFile
        }
    }

    /// A SASL mechanism with its credentials. For other mechanisms, use the `sasl.*` properties.
    public struct SASL: Sendable, CustomReflectable {
        let mechanism: String
        let username: String
        let password: String

        /// PLAIN sends the password to the broker, so use it only with TLS.
        public static func plain(username: String, password: String) -> SASL {
            SASL(mechanism: "PLAIN", username: username, password: password)
        }

        /// SCRAM-SHA-256 proves that the client knows the password without sending the password (RFC 7677).
        public static func scramSHA256(username: String, password: String) -> SASL {
            SASL(mechanism: "SCRAM-SHA-256", username: username, password: password)
        }

        /// SCRAM-SHA-512 proves that the client knows the password without sending the password (KIP-84).
        public static func scramSHA512(username: String, password: String) -> SASL {
            SASL(mechanism: "SCRAM-SHA-512", username: username, password: password)
        }

        /// A mirror that omits the password, so that the password does not appear in logs.
        public var customMirror: Mirror {
            Mirror(self, children: ["mechanism": mechanism, "username": username])
        }
    }
}

extension KafkaConfiguration: CustomReflectable {
    /// A mirror without the values of ``properties``, which may contain passwords and keys.
    public var customMirror: Mirror {
        Mirror(
            self,
            children: [
                "bootstrapServers": bootstrapServers, "properties": properties.keys.sorted(),
            ])
    }
}
