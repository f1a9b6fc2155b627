/// A folder below `Sources` that groups modules. docs/ARCHITECTURE.md shows the layers as a diagram.
enum Layer: String, Sendable {
    case system = "System"
    case generators = "Generators"
    case core = "Core"
    case formats = "Formats"
    case stateMachines = "StateMachines"
    case io = "IO"
    case client = "Client"
    case libraries = "Libraries"
    case streams = "Streams"
    case schemas = "Schemas"
    case connect = "Connect"
    case console = "Console"
    case server = "Server"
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
                modules: ["Bytes", "Model", "TextFormats", "InternalRecords", "Configuration"])
        case .io: ModuleSet(layers: [.core, .io], modules: ["TextFormats"])
        case .client: ModuleSet(layers: [.core, .formats, .client])
        case .libraries: ModuleSet(layers: [.core, .formats, .client, .libraries])
        case .streams: ModuleSet(layers: [.core, .formats, .client, .libraries, .streams])
        case .schemas: ModuleSet(layers: [.core, .formats, .io, .client, .libraries, .schemas])
        case .connect:
            ModuleSet(layers: [.core, .formats, .io, .client, .libraries, .schemas, .connect])
        case .console:
            ModuleSet(
                layers: [.core, .formats, .io, .client, .libraries, .schemas, .console],
                modules: ["Balancing"])
        case .server: ModuleSet(layers: [.core, .formats, .stateMachines, .io, .server])
        case .tools:
            ModuleSet(
                layers: [.core, .formats, .io, .client, .schemas, .console, .tools],
                modules: [
                    "Metadata", "Balancing", "ProducerState", "ClientSetup", "ConnectRuntime",
                    "ConnectPlugins", "ConnectMirror",
                ])
        case .simulation:
            ModuleSet(
                layers: [.core, .formats, .stateMachines, .io, .client, .simulation],
                modules: ["ServerCore", "Broker"])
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
        "Security": ModuleSet(modules: ["Cryptography", "SASL"]),
        "Diagnostics": ModuleSet(modules: ["Coordination"]),
        "LogStorage": ModuleSet(modules: ["Records", "Compression", "ProducerState"]),
        "HTTPAccess": ModuleSet(modules: ["Telemetry"]),
        "ChildSupervision": ModuleSet(modules: ["ClusterHistory", "Telemetry"]),
        "ToolKit": ModuleSet(modules: ["ConnectAPI", "ConnectTime"]),
        "ConnectTools": ModuleSet(modules: ["ConnectCore"]),
        "martlet": ModuleSet(
            layers: [.tools],
            modules: [
                "RegistryServer",
                "TextFormats", "Configuration", "Telemetry", "ClientSetup", "ServerCore", "Broker",
                "ClusterHistory", "HTTPRouting", "HTTPServer", "WebConsole", "ChildSupervision",
            ]),
        "RegistrySimulation": ModuleSet(modules: ["RegistryCore", "RegistryService"]),
        "simulate": ModuleSet(layers: [.simulation]),
        "MartletStreamsSimulation": ModuleSet(layers: [.simulation]),
    ]

    /// For each module that gives access to the operating system or a C library, the modules that may import it. No
    /// module may import a toolchain or C module that is not listed here.
    private static let allowedImporters: [String: ModuleSet] = [
        // The server, the client and the log storage use `Ports` instead, so that the simulator can run them.
        "Platform": ModuleSet(
            layers: [.console, .tools, .executables],
            modules: [
                "RegistryServer",
                "ConnectRuntime", "MartletConnect", "ConnectTime", "ConnectFiles", "ConnectHTTP",
                "ConnectS3", "RegistryClient",
                "SQLClient", "Networking", "HTTPClient", "HTTPServer", "IdentityProviders",
                "ClientSetup", "MartletStreams", "ChildSupervision",
            ]),
        "Networking": ModuleSet(
            layers: [.tools],
            modules: [
                "RegistryServer", "HTTPClient", "HTTPServer", "ClientSetup", "ConnectRuntime",
                "martlet", "ChildSupervision",
            ]),
        "HTTPClient": ModuleSet(
            layers: [.tools],
            modules: [
                "WebConsole",
                "ConnectRuntime", "ConnectHTTP", "RegistryClient", "IdentityProviders",
                "RegistryServer", "ClientSetup", "martlet",
            ]),
        "IdentityProviders": ModuleSet(layers: [.tools], modules: ["ClientSetup", "martlet"]),
        // It contains the broker, which no other library may depend on.
        "MartletStreamsSimulation": ModuleSet(modules: ["simulate"]),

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
        "CRocksDB": ModuleSet(modules: ["StreamsRocksDB"]),
        // No other module may link RocksDB, so that the server and the test driver run without it.
        "StreamsRocksDB": ModuleSet(modules: ["MartletStreams"]),
        "CProtobuf": ModuleSet(modules: ["Protobuf"]),
        "CSQL": ModuleSet(modules: ["SQLClient"]),
        "CTLS": ModuleSet(modules: ["Networking"]),

        "Synchronization": ModuleSet(modules: [
            "RegistryCore", "RegistryService", "RegistryServer",
            "SQLClient", "NodeTools",
            "Bytes", "Telemetry", "Platform", "Networking", "LogStorage", "ServerCore",
            "LogManager", "RequestPipeline", "Replicas", "Broker", "Client", "ToolIO",
            "ClientTools", "SimulatedIO", "Simulation", "martlet", "HTTPClient", "HTTPServer",
            "ChildSupervision", "IdentityProviders", "MartletClient", "ConnectAPI",
            "ConnectRuntime", "ConnectFiles",
            "StreamsRuntime", "MartletStreams", "RegistryClient",
            "Diagnostics", "WebConsole", "HTTPAccess",
        ]),
        "Glibc": ModuleSet(modules: [
            "SQLClient", "Bytes", "Platform", "Networking", "wire-generator", "asset-generator",
        ]),
        // The generators and their plugins run only at build time.
        "FoundationEssentials": ModuleSet(modules: ["wire-generator", "asset-generator"]),
        "Foundation": ModuleSet(modules: ["WireGeneratorPlugin", "AssetGeneratorPlugin"]),
        "PackagePlugin": ModuleSet(modules: ["WireGeneratorPlugin", "AssetGeneratorPlugin"]),
    ]

    /// Additional toolchain modules for specific test targets, which need semaphores or a JSON parser.
    static let testSystem: [String: Set<String>] = [
        "Dispatch": ["PlatformTests", "NetworkingTests"],
        "FoundationEssentials": ["WireMessagesTests"],
    ]

    /// The modules that must not use Swift concurrency, because they run on event loops or perform no I/O.
    static let synchronousModules = ModuleSet(
        layers: [.core, .formats, .stateMachines, .io, .server],
        modules: [
            "ClientCore", "StreamsState", "StreamsCore", "StreamsRuntime", "StreamsDSL",
            "ConnectCore",
            "ConnectHerder", "CompactedTopics", "RegistryCore", "RegistryService",
        ])

    /// The modules that may use `unsafe`.
    static let unsafeModules: Set<String> = [
        "Protobuf",
        "Bytes", "Compression", "Patterns", "Cryptography", "Platform", "Networking", "HTTPClient",
        "HTTPServer", "IdentityProviders", "SQLClient", "StreamsRocksDB",
    ]

    /// The modules that may bypass `Sendable` checks. `LoopBound` in `Ports` relies on confinement to one event loop,
    /// and the simulator runs on one thread.
    static let uncheckedSendableModules = unsafeModules.union([
        "Ports", "SimulatedIO", "Simulation", "MartletStreamsSimulation", "RegistrySimulation",
    ])
}
