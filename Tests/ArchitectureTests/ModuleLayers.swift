/// The table of allowed imports between modules. docs/ARCHITECTURE.md shows it as a diagram.
enum ModuleLayers {
    /// The modules that each module may import. Imports point to lower layers, except for a few within a layer.
    static let allowedImports: [String: Set<String>] = [
        // Layer 0: foundation
        "Bytes": ["CCRC"],
        "Model": ["Bytes"],
        "Ports": ["Bytes", "Model"],
        // Layer 1: formats
        "WireSchema": [],
        "Wire": foundation,
        "WireMessages": foundation.union(["Wire"]),
        "InternalRecords": foundation.union(["Wire"]),
        "Compression": foundation.union(["CZlib", "CLZ4", "CZstd", "CSnappy"]),
        "Records": foundation.union(["Compression"]),
        "Patterns": ["CRE2"],
        "Cryptography": foundation.union(["COpenSSL"]),
        "SASL": foundation.union(["Wire", "WireMessages", "Cryptography"]),
        "Configuration": foundation,
        "Telemetry": foundation,
        // Layer 2: state machines
        "Raft": stateMachineImports,
        "Metadata": stateMachineImports,
        "Controller": stateMachineImports.union(["Metadata", "Configuration"]),
        "Replication": stateMachineImports,
        "ProducerState": stateMachineImports.union(["Records"]),
        "Coordination": stateMachineImports.union(["Metadata"]),
        "Groups": stateMachineImports.union(["Metadata", "Coordination", "Configuration"]),
        "Transactions": stateMachineImports.union(["Metadata", "Coordination", "Configuration"]),
        "Shares": stateMachineImports.union(["Coordination", "Configuration"]),
        "ShareState": stateMachineImports.union(["Coordination", "Configuration"]),
        "Security": stateMachineImports.union(["Metadata", "Cryptography", "SASL"]),
        // Layer 3: I/O
        "LogStorage": ioImports.union(["Records", "Compression", "ProducerState"]),
        "Platform": ioImports.union(["CPlatform"]),
        "Networking": ioImports.union(["Platform", "CPlatform", "CTLS"]),
        // Layer 4: applications
        "ServerCore": server,
        "KRaftServer": server.union(["ServerCore"]),
        "LogManager": server.union(["ServerCore"]),
        "RequestPipeline": server.union(["ServerCore"]),
        "Replicas": server.union(["ServerCore", "LogManager"]),
        "Coordinators": server.union(["ServerCore", "LogManager", "Replicas"]),
        "ShareDelivery": server.union(["ServerCore", "Replicas", "Coordinators"]),
        "ClusterMembership": server.union([
            "ServerCore", "KRaftServer", "LogManager", "RequestPipeline",
        ]),
        "RequestDispatch": server.union([
            "ServerCore", "LogManager", "RequestPipeline", "Replicas", "Coordinators",
            "ShareDelivery", "ClusterMembership",
        ]),
        "KafkaAPIs": server.union([
            "ServerCore", "KRaftServer", "LogManager", "RequestPipeline", "Replicas",
            "Coordinators", "ShareDelivery", "ClusterMembership", "RequestDispatch",
        ]),
        "Broker": server.union([
            "ServerCore", "KRaftServer", "LogManager", "RequestPipeline", "Replicas",
            "ClusterMembership", "RequestDispatch", "KafkaAPIs",
        ]),
        "Client": ports.union(formats),
        "Simulation": server.union(["ServerCore", "Broker", "Client"]),
        "Tools": ports.union(formats).union([
            "LogStorage", "ProducerState", "Metadata", "Client", "Platform", "Networking",
        ]),
        // Layer 5: executables
        "martlet": ports.union([
            "Configuration", "Telemetry", "ServerCore", "Broker", "Tools", "Platform", "Networking",
        ]),
        "simulate": ports.union(["Platform", "Simulation"]),
        "wire-generator": ["WireSchema"],
        "WireGeneratorPlugin": ["PackagePlugin"],
    ]

    private static let foundation: Set<String> = ["Bytes", "Model"]
    private static let ports: Set<String> = ["Bytes", "Model", "Ports"]
    private static let ioImports: Set<String> = ["Bytes", "Model", "Ports"]
    /// The modules that every state machine may import. They exclude wire messages, `Ports` and `Telemetry`.
    private static let stateMachineImports: Set<String> = ["Bytes", "Model", "InternalRecords"]
    private static let formats: Set<String> = [
        "Wire", "WireMessages", "InternalRecords", "Compression", "Records", "Patterns",
        "Cryptography", "SASL", "Configuration", "Telemetry",
    ]
    static let stateMachines: Set<String> = [
        "Raft", "Metadata", "Controller", "Replication", "ProducerState", "Coordination", "Groups",
        "Transactions", "Shares", "ShareState", "Security",
    ]

    /// The lower layers that every server module may import.
    private static let server = ports.union(formats).union(stateMachines).union(["LogStorage"])
    /// The modules that make up the server.
    static let serverModules: Set<String> = [
        "ServerCore", "KRaftServer", "LogManager", "RequestPipeline", "Replicas", "Coordinators",
        "ShareDelivery", "ClusterMembership", "RequestDispatch", "KafkaAPIs", "Broker",
    ]

    /// The toolchain modules and the modules that may import them. The generator and its plugin run only at build time.
    static let system: [String: Set<String>] = [
        "Synchronization": [
            "Bytes", "Telemetry", "Platform", "Networking", "LogStorage", "ServerCore",
            "LogManager",
            "RequestPipeline", "Replicas", "Broker", "Client", "Simulation", "Tools", "martlet",
        ],
        "Glibc": ["Bytes", "Platform", "Networking", "wire-generator"],
        "FoundationEssentials": ["wire-generator"],
        "Foundation": ["WireGeneratorPlugin"],
    ]

    /// Additional toolchain modules for specific test targets, which need semaphores or a JSON parser.
    static let testSystem: [String: Set<String>] = [
        "Dispatch": ["PlatformTests", "NetworkingTests"],
        "FoundationEssentials": ["WireMessagesTests"],
    ]

    /// The modules that may use `unsafe`. `uncheckedSendableModules` adds `Ports` for `LoopBound`, whose safety relies on
    /// confinement to one event loop.
    static let unsafeModules: Set<String> = [
        "Bytes", "Compression", "Patterns", "Cryptography", "Platform", "Networking",
    ]
    static let uncheckedSendableModules = unsafeModules.union(["Ports", "Simulation"])
}
