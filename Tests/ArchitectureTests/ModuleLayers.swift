/// A folder below `Sources` that groups modules. docs/ARCHITECTURE.md shows the layers as a diagram.
enum Layer: String, Sendable {
    case system = "System"
    case generators = "Generators"
    case core = "Core"
    case formats = "Formats"
    case stateMachines = "StateMachines"
    case io = "IO"
    case client = "Client"
    case streams = "Streams"
    case schemas = "Schemas"
    case connect = "Connect"
    case backup = "Backup"
    case mirror = "Mirror"
    case operations = "Operations"
    case console = "Console"
    case server = "Server"
    case adapters = "Adapters"
    case tools = "Tools"
    case simulation = "Simulation"
    case executables = "Executables"

    /// The project modules that a module in this layer may import, unless `ModuleLayers.allowedImporters` restricts
    /// them further.
    var allowedImports: ModuleSet {
        switch self {
        case .system: ModuleSet()
        case .generators: ModuleSet(layers: [.generators])
        case .core: ModuleSet(layers: [.core])
        case .formats: ModuleSet(layers: [.formats], modules: ["Bytes", "Model"])
        case .stateMachines:
            // This list excludes `Ports`, `Telemetry` and the wire messages.
            ModuleSet(
                layers: [.stateMachines],
                modules: [
                    "Bytes", "Model", "TextFormats", "InternalRecords", "Settings", "Configuration",
                ])
        case .io: ModuleSet(layers: [.core, .io], modules: ["TextFormats"])
        case .client: ModuleSet(layers: [.core, .formats, .client])
        case .streams: ModuleSet(layers: [.core, .formats, .client, .streams])
        case .schemas: ModuleSet(layers: [.core, .formats, .io, .client, .schemas])
        case .connect:
            ModuleSet(layers: [.core, .formats, .io, .client, .schemas, .connect])
        case .backup: ModuleSet(layers: [.core, .formats, .io, .client, .backup])
        case .mirror:
            ModuleSet(layers: [.core, .formats, .mirror], modules: ["BackupCore", "Metadata"])
        case .operations:
            ModuleSet(layers: [.core, .formats, .io, .client], modules: ["Health", "Metadata"])
        case .console:
            ModuleSet(
                layers: [.core, .formats, .io, .client, .schemas, .console],
                modules: ["Balancing", "Diagnostics", "Health"])
        case .server: ModuleSet(layers: [.core, .formats, .stateMachines, .io, .server])
        case .adapters:
            ModuleSet(
                layers: [.core, .formats, .stateMachines, .client],
                modules: ["ServerCore", "TieredStorage"])
        case .tools:
            ModuleSet(
                layers: [
                    .core, .formats, .io, .client, .schemas, .backup, .operations, .console, .tools,
                ],
                modules: ["Metadata", "Balancing", "Health", "ProducerState", "RemoteLogMetadata"])
        case .simulation:
            ModuleSet(
                layers: [.core, .formats, .stateMachines, .io, .client, .adapters, .simulation],
                modules: ["ServerCore", "Broker", "TieredStorage"])
        case .executables: ModuleSet(layers: [.core], modules: ["Platform"])
        }
    }
}

/// A module's name and layer. The layer is nil for a toolchain module.
struct Module: Sendable {
    let name: String
    let layer: Layer?
}

/// A set of modules, specified as entire layers plus individual modules.
struct ModuleSet: Sendable {
    var layers: Set<Layer> = []
    var modules: Set<String> = []

    func contains(_ module: Module) -> Bool {
        modules.contains(module.name) || module.layer.map(layers.contains) == true
    }
}

/// The import rules for individual modules, which refine the rules of their layers.
enum ModuleLayers {
    /// Returns true if `importer` may import `imported`.
    static func isImportAllowed(_ imported: Module, in importer: Module) -> Bool {
        if let importers = allowedImporters[imported.name] { return importers.contains(importer) }
        return importer.layer?.allowedImports.contains(imported) == true
            || additionalImports[importer.name]?.contains(imported) == true
    }

    /// The imports that a module needs beyond those of its layer.
    private static let additionalImports: [String: ModuleSet] = [
        "ClientMetrics": ModuleSet(modules: ["Compression", "Patterns"]),
        "ProducerState": ModuleSet(modules: ["Records"]),
        "LogCompaction": ModuleSet(modules: ["Records", "Compression", "ProducerState"]),
        "LogIntegrity": ModuleSet(modules: ["Records", "ProducerState"]),
        "LogDirectories": ModuleSet(modules: ["Records", "ProducerState", "Journaling"]),
        "LogStorage": ModuleSet(
            modules: [
                "Records", "Compression", "ProducerState", "LogCompaction", "LogIntegrity",
                "Journaling", "Replication",
            ]),
        "HTTP": ModuleSet(modules: ["Telemetry"]),
        "HTTPServer": ModuleSet(modules: ["Telemetry"]),
        "ChildSupervision": ModuleSet(modules: ["Telemetry"]),
        "ObjectStore": ModuleSet(modules: ["Cryptography"]),
        "RemoteStorage": ModuleSet(modules: [
            "Compression", "Cryptography", "LogStorage", "Records", "RemoteLogMetadata",
        ]),
        "BackupRuntime": ModuleSet(modules: ["ProducerState"]),
        "MirrorRuntime": ModuleSet(
            layers: [.stateMachines, .client, .backup],
            modules: ["LogDirectories", "LogStorage", "Mirroring", "Replicas", "ServerCore"]),
        "IdentityProviders": ModuleSet(modules: ["Cryptography"]),
        "Tools": ModuleSet(layers: [.connect]),
        "DatabaseCopy": ModuleSet(layers: [.connect]),
        "martlet": ModuleSet(
            layers: [.tools, .adapters],
            modules: [
                "TextFormats", "Settings", "Configuration", "Telemetry", "HTTP", "HTTPServer",
                "ChildSupervision",
                "ServerCore", "Broker", "ClientSetup", "RegistryServer", "WebConsole",
                "ClientRuntime", "ObjectAccess", "ObjectStore", "RemoteStorage", "TieredStorage",
                "Mirroring", "MirrorRuntime",
            ]),
        "simulate": ModuleSet(
            layers: [.formats, .simulation],
            modules: [
                "HTTP", "ClientModel", "ClientCore", "ClientRuntime", "RegistryCore", "ConnectAPI",
                "ConnectCore",
            ]),
        "Simulation": ModuleSet(
            layers: [.backup, .mirror], modules: ["Mirroring", "QuorumRecovery"]),
        "MartletStreamsSimulation": ModuleSet(layers: [.simulation]),
    ]

    /// For each module that gives access to the operating system or a C library, the modules that may import it. No
    /// module may import a toolchain or C module that is not listed here.
    private static let allowedImporters: [String: ModuleSet] = [
        // The server, the client and the log storage use `Ports` instead, so that the simulator can run them.
        "Platform": ModuleSet(
            layers: [.console, .tools, .executables],
            modules: [
                "RegistryServer", "RegistryClient", "Diagnostics",
                "ConnectWorker", "MartletConnect", "ConnectorKit", "ConnectFiles",
                "ConnectIceberg", "IcebergCatalog", "ObjectStore", "TimeFormats",
                "SQLClient", "Networking", "HTTPClient", "HTTPServer", "IdentityProviders",
                "ClientSetup", "MartletClient", "MartletStreams", "ChildSupervision",
            ]),
        "Networking": ModuleSet(
            layers: [.tools],
            modules: [
                "RegistryServer", "HTTPClient", "HTTPServer", "ClientSetup", "ConnectWorker",
                "martlet", "ChildSupervision",
            ]),
        "HTTPClient": ModuleSet(
            layers: [.tools],
            modules: [
                "WebConsole",
                "ConnectWorker", "ConnectorKit", "RegistryClient", "IdentityProviders",
                "RegistryServer", "ClientSetup", "martlet", "ObjectStore", "ConnectFiles",
                "IcebergCatalog",
            ]),
        "IdentityProviders": ModuleSet(layers: [.tools], modules: ["ClientSetup", "martlet"]),
        // It contains the broker, which no other library may depend on.
        "MartletStreamsSimulation": ModuleSet(modules: ["simulate"]),
        // A family of connectors must not import another family. They share code through `ConnectorKit`.
        "ConnectFiles": ModuleSet(modules: ["MartletConnect"]),
        "ConnectHTTP": ModuleSet(modules: ["MartletConnect"]),
        "ConnectDatagen": ModuleSet(modules: ["MartletConnect"]),
        "ConnectElasticsearch": ModuleSet(modules: ["MartletConnect"]),
        "ConnectDatabase": ModuleSet(modules: [
            "MartletConnect", "ConnectCapture", "ConnectMySQL", "ConnectPostgres", "DatabaseCopy",
        ]),
        "ConnectCapture": ModuleSet(modules: [
            "MartletConnect", "ConnectMySQL", "ConnectPostgres", "DatabaseCopy",
        ]),
        "ConnectMySQL": ModuleSet(modules: ["MartletConnect", "DatabaseCopy"]),
        "ConnectPostgres": ModuleSet(modules: ["MartletConnect", "Tools", "DatabaseCopy"]),
        "ConnectMirror": ModuleSet(modules: ["MartletConnect", "Tools"]),
        "ConnectIceberg": ModuleSet(modules: ["MartletConnect", "DatabaseCopy"]),
        "IcebergCatalog": ModuleSet(modules: ["ConnectIceberg", "DatabaseCopy"]),
        "IcebergRecords": ModuleSet(modules: ["ConnectIceberg", "DatabaseCopy"]),
        "IcebergCore": ModuleSet(modules: ["ConnectIceberg", "IcebergRecords", "DatabaseCopy"]),
        "IcebergFormat": ModuleSet(modules: [
            "ConnectIceberg", "IcebergCatalog", "IcebergCore", "IcebergRecords", "DatabaseCopy",
        ]),

        "CCRC": ModuleSet(modules: ["Bytes"]),
        "CZlib": ModuleSet(modules: ["Compression"]),
        "CLZ4": ModuleSet(modules: ["Compression"]),
        "CZstd": ModuleSet(modules: ["Compression"]),
        "CSnappy": ModuleSet(modules: ["Compression"]),
        "CRE2": ModuleSet(modules: ["Patterns"]),
        "CPCRE2": ModuleSet(modules: ["Patterns"]),
        "CCurl": ModuleSet(modules: ["HTTPClient"]),
        "CMicroHTTP": ModuleSet(modules: ["HTTPServer"]),
        "CKerberos": ModuleSet(modules: ["IdentityProviders"]),
        "COpenSSL": ModuleSet(modules: ["Cryptography"]),
        "CPlatform": ModuleSet(modules: ["Platform", "Networking"]),
        "CRocksDB": ModuleSet(modules: ["MartletStreams"]),
        // No other module may link RocksDB, so that the server and the test driver run without it.
        "MartletStreams": ModuleSet(),
        "CProtobuf": ModuleSet(modules: ["SchemaFormats"]),
        "CSQL": ModuleSet(modules: ["SQLClient"]),
        "CYAML": ModuleSet(modules: ["YAML"]),
        "YAML": ModuleSet(layers: [.tools]),
        "CTLS": ModuleSet(modules: ["Networking"]),

        "Synchronization": ModuleSet(modules: [
            "RegistryCore", "RegistryServer", "Compression",
            "SQLClient", "NodeTools", "BackupTools", "ObjectAccess", "ObjectStore", "RemoteStorage",
            "Bytes", "Telemetry", "Platform", "Networking", "LogDirectories", "LogStorage",
            "ServerCore", "ReplicaRecovery", "KRaftServer", "KafkaAPIs", "Coordinators",
            "LogManager", "RequestPipeline", "Replicas", "Broker", "ClientRuntime", "ToolKit",
            "ClientTools", "SimulatedIO", "Simulation", "martlet", "HTTPClient", "HTTPServer",
            "ChildSupervision", "IdentityProviders", "MartletClient", "ConnectAPI",
            "ConnectWorker", "ConnectFiles", "ConnectVerification",
            "StreamsRuntime", "MartletStreams", "RegistryClient",
            "Diagnostics", "WebConsole", "HTTP", "TieredStorage",
        ]),
        "Glibc": ModuleSet(modules: [
            "SQLClient", "Bytes", "Platform", "Networking", "wire-generator", "asset-generator",
        ]),
        "Darwin": ModuleSet(modules: ["Bytes"]),
        // The generators and their plugins run only at build time, and `Platform` decodes text files. The serdes import
        // Foundation only on systems that lack FoundationEssentials.
        "FoundationEssentials": ModuleSet(modules: [
            "wire-generator", "asset-generator", "Platform", "Serialization", "MartletSchemas",
        ]),
        "Foundation": ModuleSet(modules: [
            "WireGeneratorPlugin", "AssetGeneratorPlugin", "Serialization", "MartletSchemas",
        ]),
        "PackagePlugin": ModuleSet(modules: ["WireGeneratorPlugin", "AssetGeneratorPlugin"]),
    ]

    /// Additional toolchain modules for specific test targets, which need semaphores, a JSON parser or `Date`.
    static let testSystem: [String: Set<String>] = [
        "Dispatch": ["PlatformTests", "NetworkingTests"],
        "FoundationEssentials": [
            "WireMessagesTests", "SerializationTests", "SerdeScenarios", "ParquetTests",
        ],
    ]

    /// The modules that must not use Swift concurrency, because they run on event loops or perform no I/O.
    static let synchronousModules = ModuleSet(
        layers: [.core, .formats, .stateMachines, .io, .server],
        modules: [
            "ClientModel", "ClientCore", "StreamsCore", "StreamsRuntime", "StreamsDSL",
            "ConnectCore", "RegistryCore", "BackupCore", "BackupRuntime", "MirrorCore",
            "MirrorRuntime",
        ])

    /// The modules that may use `unsafe`. An entry `Module/Folder` applies to one folder of a module.
    static let unsafeModules: Set<String> = [
        "SchemaFormats/Protobuf",
        "Bytes", "Compression", "Patterns", "Cryptography", "Platform", "Networking", "HTTPClient",
        "HTTPServer", "IdentityProviders", "SQLClient", "MartletStreams/RocksDB", "YAML",
    ]

    /// The modules that may bypass `Sendable` checks. `LoopBound` in `Ports` relies on confinement to one event loop,
    /// and the simulator runs on one thread.
    static let uncheckedSendableModules = unsafeModules.union([
        "Ports", "SimulatedIO", "InvariantChecking", "Simulation", "MartletStreamsSimulation",
        "simulate/Registry", "simulate/Connect", "simulate/Hosts",
    ])
}
