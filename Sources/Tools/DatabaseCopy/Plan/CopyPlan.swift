internal import Bytes
internal import ConnectAPI
internal import ConnectorKit
internal import IcebergCatalog
internal import IcebergFormat
internal import IcebergRecords
internal import Model
internal import Platform
internal import SQLClient
internal import Settings
internal import TextFormats
internal import ToolKit

/// The parsed command line of a copy, and the settings of its two connectors.
struct CopyPlan: Sendable {
    /// The limit of one change event. An update of a row of 64 MB can have the row twice.
    static let eventBytesMax = 160 << 20
    /// The name under which the worker has `CompactConverter`.
    static let converterClassName = "martlet.copy.CompactConverter"

    private static let units: KeyValuePairs<String, Int> = [
        "ms": 1, "s": 1_000, "m": 60_000, "h": 3_600_000,
    ]

    let source: SourceURL
    let destination: Destination
    let selection: TableSelection
    let state: StateDirectory
    /// The name of the slot, the publication and the topics. It does not depend on the state, so that a copy finds its
    /// slot again after the state was lost.
    let name: String
    /// The host name with which a copy in a directory was created, or an empty string for a bucket. The value is
    /// part of `name`, because two machines can have the same path. It is stored, because containers change host names.
    let machine: String
    let interval: Duration
    let exitsWhenCaughtUp: Bool
    /// The client properties of `--bootstrap-server`, or nil for an embedded node.
    let cluster: [String: String]?
    /// The properties of the catalog, without their prefix.
    private let catalog: [String: String]

    var captureName: String { name + "_capture" }
    /// The sink's name, which is part of the names of the files that it publishes in the destination.
    var sinkName: String { "copy" }
    var sinkGroup: String { name }
    var historyTopic: String { name + "-schema-history" }
    var usesRESTCatalog: Bool { catalog["type"] == "rest" }

    init(
        _ arguments: Arguments, on host: ToolContext,
        environment: [String: String] = HostProcess.environment,
        hostName: String = HostProcess.hostName
    ) throws(ToolFailure) {
        guard arguments.positionals.count == 2 else {
            throw .usage("Name a SOURCE and a DESTINATION, as in: postgres://app@db/shop ./lake")
        }
        source = try SourceURL(arguments.positionals[0], environment: environment) {
            () throws(ToolFailure) in
            guard let path = environment["HOME"].map({ $0 + "/.my.cnf" }),
                host.fileSystem.exists(path)
            else { return nil }
            return try host.text(ofFile: path)
        }
        destination = try Destination(arguments.positionals[1], environment: environment)
        selection = try TableSelection(arguments)
        let key = "\(destination.location)\n\(source.address.database)"
        state = try StateDirectory(
            arguments.value("dir"), ofCopy: Self.name(for: key), environment: environment)
        machine = try destination.isLocal ? Self.storedMachine(destination, state) ?? hostName : ""
        name = Self.name(for: machine.isEmpty ? key : "\(key)\n\(machine)")
        exitsWhenCaughtUp = arguments.has("once")
        interval = try Self.duration(
            arguments.value("interval") ?? (exitsWhenCaughtUp ? "1s" : "5s"))
        cluster = try Self.cluster(arguments, on: host)
        let given = try host.properties(
            arguments, fileFlag: "catalog-config", overrideFlag: "catalog-property")
        let fixed =
            arguments.value("catalog").map { ["type": "rest", "uri": $0] }
            ?? ["type": "hadoop", "warehouse": destination.location]
        catalog = destination.properties.merging(given.values) { $1 }.merging(fixed) { $1 }
        do { _ = try CatalogSettings(sinkSettings) } catch {
            throw .usage(error.description.replacing(CatalogSettings.prefix, with: ""))
        }
    }

    private static func name(for key: String) -> String {
        "martlet_copy_" + String(FNV1a(of: key.utf8).value, radix: 36)
    }

    private static func storedMachine(_ destination: Destination, _ state: StateDirectory)
        throws(ToolFailure) -> String?
    {
        do {
            return try destination.storedMachine() ?? state.readIdentity()?.machine
        } catch {
            throw error as? ToolFailure ?? .failed("\(error)")
        }
    }

    private static func cluster(_ arguments: Arguments, on host: ToolContext) throws(ToolFailure)
        -> [String: String]?
    {
        guard let servers = arguments.value("bootstrap-server") else {
            guard !arguments.has("command-config") else {
                throw .usage("Option --command-config can only be used with --bootstrap-server.")
            }
            return nil
        }
        return try host.clientProperties(arguments).values.merging(["bootstrap.servers": servers]) {
            $1
        }
    }

    private static func duration(_ text: String) throws(ToolFailure) -> Duration {
        let digits = text.prefix { $0.isNumber }
        guard let count = Int32(digits),
            let unit = units.first(where: { $0.key == text[digits.endIndex...] })?.value,
            (100...86_400_000).contains(Int(count) * unit)
        else {
            throw .usage("--interval needs a duration from 100ms to 24h, such as 1s or 5m.")
        }
        return .milliseconds(Int(count) * unit)
    }

    /// Returns a message without the passwords and the catalog's secrets, which a server's error may quote.
    func masked(_ message: String) -> String {
        let secrets = ["database.password", "database.sslpassword"]
        return ConfigSecrets(
            declared: Set(secrets + CatalogSettings.secretNames.map { CatalogSettings.prefix + $0 })
        ).maskingSecrets(in: message, config: captureSettings.merging(sinkSettings) { $1 })
    }

    func message(of error: any Error) -> String {
        if case ToolFailure.failed(let message) = error {
            masked(message)
        } else {
            masked("\(error)")
        }
    }

    // MARK: Connectors

    /// Returns the Iceberg table to which the sink writes a topic, or nil if the topic belongs to no table.
    func table(ofTopic topic: String) -> TableIdentifier? {
        SourceTopicName.table(ofTopic: topic, prefix: name).map(SourceTableNaming.table)
    }

    var captureSettings: [String: String] {
        let address = source.address
        let common: [String: String?] = [
            "name": captureName, "topic.prefix": name,
            "database.hostname": address.hosts[0].name,
            "database.port": String(address.hosts[0].port),
            "database.user": address.user, "database.password": address.password,
            "database.sslrootcert": address.trustedCertificates,
            "database.sslcert": address.clientCertificate, "database.sslkey": address.clientKey,
            "database.sslpassword": address.clientKeyPassword,
            "snapshot.mode": "when_needed", "verification.mode": "copy",
            "incremental.snapshot.chunk.size": "20000", "tombstones.on.delete": "false",
            "topic.creation.default.partitions": "1",
            "topic.creation.default.replication.factor": "-1",
        ]
        return common.compactMapValues { $0 }.merging(selection.captureSettings) { $1 }
            .merging(topicSettings.map { ("topic.creation.default.\($0.key)", $0.value) }) { $1 }
            .merging(address.product == .postgres ? postgresSettings : mySQLSettings) { $1 }
    }

    /// The settings of a table's topic. A broker frees only whole segments, so they must be small or end early.
    var topicSettings: [String: String] {
        // Unlike `segment.bytes`, the internal setting does not limit the size of a batch.
        let segments =
            cluster == nil ? ["internal.segment.bytes": "524288"] : ["segment.ms": "600000"]
        return segments.merging([
            "cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1",
            "max.message.bytes": String(Self.eventBytesMax),
        ]) { $1 }
    }

    private var postgresSettings: [String: String] {
        [
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.dbname": source.address.database,
            "database.sslmode": source.address.tlsMode.rawValue, "slot.name": name,
            "publication.name": name, "publish.via.partition.root": "true",
            // The task also looks for DDL at this interval.
            "status.update.interval.ms": "1000",
        ]
    }

    private var mySQLSettings: [String: String] {
        let modes: [SQLAddress.TLSMode: String] = [
            .allow: "preferred", .prefer: "preferred", .require: "required",
        ]
        return [
            "connector.class": "io.debezium.connector.mysql.MySqlConnector",
            "database.include.list": "(?-i)" + TableSelection.literal(source.address.database),
            "database.ssl.mode": modes[source.address.tlsMode] ?? source.address.tlsMode.rawValue,
            "schema.history.internal.kafka.topic": historyTopic, "include.schema.changes": "false",
            "connect.timeout.ms": "10000",
        ]
    }

    var sinkSettings: [String: String] {
        [
            "name": sinkName, "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
            "topics.regex": name + #"\..*"#, "iceberg.tables.source-topic-prefix": name,
            "iceberg.tables.upsert-mode-enabled": "true",
            "iceberg.cuts.location": destination.location,
            "iceberg.control.commit.interval-ms": String(interval.inMilliseconds),
            // The capture connector writes no placeholders, so a value that looks like one is data.
            "unavailable.value.placeholder": "",
            "consumer.override.group.id": sinkGroup,
            // The sink finds the topic of a new table at this interval.
            "consumer.override.metadata.max.age.ms": "500",
            // The limits apply to compressed records, which grow tenfold in memory.
            "consumer.override.fetch.max.bytes": "1048576",
            "consumer.override.max.partition.fetch.bytes": "262144",
        ].merging(catalog.map { (CatalogSettings.prefix + $0.key, $0.value) }) { $1 }
    }

    /// - Parameter client: The address and the security settings of the cluster.
    func workerProperties(client: [String: String]) -> [String: String] {
        var properties = [
            "offset.storage.file.filename": state.offsetsFile, "offset.flush.interval.ms": "1000",
            "producer.compression.type": "zstd",
            "producer.max.request.size": String(Self.eventBytesMax),
            "task.restart.backoff.max.ms": "30000", "topic.tracking.enable": "false",
            "key.converter": Self.converterClassName,
            "value.converter": Self.converterClassName,
        ]
        for (name, value) in client {
            for prefix in ["", "producer.", "consumer.", "admin."] {
                properties[prefix + name] = value
            }
        }
        return properties
    }
}
