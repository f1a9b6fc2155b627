/// The table of allowed imports between modules. docs/ARCHITECTURE.md shows it as a diagram.
enum FloorPlan {
    /// The modules that each module may import. Imports point to lower layers, except for a few within a layer.
    static let uses: [String: Set<String>] = [
        // Layer 0: foundation
        "Bytes": ["CCRC"],
        "Model": ["Bytes"],
        "Ports": ["Bytes", "Model"],
        // Layer 1: formats
        "WireSchema": [],
        "Wire": words,
        "WireMessages": words.union(["Wire"]),
        "InternalRecords": words.union(["Wire"]),
        "Compression": words.union(["CZlib", "CLZ4", "CZstd", "CSnappy"]),
        "Records": words.union(["Compression"]),
        "Patterns": ["CRE2"],
        "Cryptography": words.union(["COpenSSL"]),
        "SASL": words.union(["Wire", "WireMessages", "Cryptography"]),
        "Configuration": words,
        "Telemetry": words,
        // Layer 2: state machines
        "Raft": mindsTongue,
        "Metadata": mindsTongue,
        "Controller": mindsTongue.union(["Metadata", "Configuration"]),
        "Replication": mindsTongue,
        "ProducerState": mindsTongue.union(["Records"]),
        "Coordination": mindsTongue.union(["Metadata"]),
        "Groups": mindsTongue.union(["Metadata", "Coordination", "Configuration"]),
        "Transactions": mindsTongue.union(["Metadata", "Coordination", "Configuration"]),
        "Shares": mindsTongue.union(["Coordination", "Configuration"]),
        "ShareState": mindsTongue.union(["Coordination", "Configuration"]),
        "Security": mindsTongue.union(["Metadata", "Cryptography", "SASL"]),
        // Layer 3: I/O
        "LogStorage": hands.union(["Records", "Compression", "ProducerState"]),
        "Platform": hands.union(["CPlatform"]),
        "Networking": hands.union(["Platform", "CPlatform", "CTLS"]),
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
        "Client": ports.union(languages),
        "Simulation": server.union(["ServerCore", "Broker", "Client"]),
        "Tools": ports.union(languages).union([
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

    private static let words: Set<String> = ["Bytes", "Model"]
    private static let ports: Set<String> = ["Bytes", "Model", "Ports"]
    private static let hands: Set<String> = ["Bytes", "Model", "Ports"]
    /// The modules that every state machine may import. They exclude wire messages, `Ports` and `Telemetry`.
    private static let mindsTongue: Set<String> = ["Bytes", "Model", "InternalRecords"]
    private static let languages: Set<String> = [
        "Wire", "WireMessages", "InternalRecords", "Compression", "Records", "Patterns",
        "Cryptography", "SASL", "Configuration", "Telemetry",
    ]
    static let minds: Set<String> = [
        "Raft", "Metadata", "Controller", "Replication", "ProducerState", "Coordination", "Groups",
        "Transactions", "Shares", "ShareState", "Security",
    ]

    /// The lower layers that every server module may import.
    private static let server = ports.union(languages).union(minds).union(["LogStorage"])
    /// The modules that make up the server.
    static let serverModules: Set<String> = [
        "ServerCore", "KRaftServer", "LogManager", "RequestPipeline", "Replicas", "Coordinators",
        "ShareDelivery", "ClusterMembership", "RequestDispatch", "KafkaAPIs", "Broker",
    ]

    /// The toolchain modules and the modules that may import them. The generator and its plugin run only at build time.
    static let system: [String: Set<String>] = [
        "Synchronization": [
            "Bytes", "Telemetry", "Platform", "Networking", "LogStorage", "ServerCore", "LogManager",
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

    /// The modules that may use `unsafe`. `uncheckedRooms` adds `Ports` for `LoopBound`, whose safety relies on
    /// confinement to one event loop.
    static let unsafeRooms: Set<String> = [
        "Bytes", "Compression", "Patterns", "Cryptography", "Platform", "Networking",
    ]
    static let uncheckedRooms = unsafeRooms.union(["Ports", "Simulation"])
}
