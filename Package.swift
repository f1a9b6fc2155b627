// swift-tools-version: 6.3
// The module graph, by layer from the bottom up. docs/ARCHITECTURE.md explains the layers, and Tests/ArchitectureTests
// enforces them. The file is one table and cannot be split, so the length limit for files does not apply to it.

import PackageDescription

/// How a release build compiles a module. Decision 0086 has the measurements behind the three levels.
enum Optimization {
    /// For code that runs for every record or every Produce and Fetch request. Other modules may inline it.
    case speed
    /// The default. It compiles faster than `speed`, and no other module compiles its functions again.
    case size
    /// No optimization, for code that runs once per command, login or configuration change.
    case buildTime

    var flags: [String] {
        switch self {
        case .speed: ["-cross-module-optimization"]
        case .size: ["-Osize", "-disable-cmo", "-no-emit-module-separately-wmo"]
        case .buildTime: ["-Onone", "-assert-config", "Release", "-no-emit-module-separately-wmo"]
        }
    }
}

/// Returns the compiler settings of all Swift targets.
func settings(_ optimization: Optimization = .size) -> [SwiftSetting] {
    [
        .swiftLanguageMode(.v6),
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("InternalImportsByDefault"),
        .enableUpcomingFeature("MemberImportVisibility"),
        .strictMemorySafety(),
        .treatAllWarnings(as: .error),
        .unsafeFlags(
            ["-enforce-exclusivity=unchecked"] + optimization.flags, .when(configuration: .release)),
    ]
}

/// Returns a library target. If `hasSchemas` is true, the build generates code from its `Definitions` folder.
func module(
    _ name: String, in layer: String, uses dependencies: [Target.Dependency],
    optimize optimization: Optimization = .size, hasSchemas: Bool = false
) -> Target {
    .target(
        name: name, dependencies: dependencies, path: "Sources/\(layer)/\(name)",
        exclude: ["\(name).md"], swiftSettings: settings(optimization),
        plugins: hasSchemas ? ["WireGeneratorPlugin"] : [])
}

/// Returns the test target of a module in `layer`.
func tests(
    _ name: String, in layer: String, uses dependencies: [Target.Dependency],
    resources: [Resource] = []
) -> Target {
    .testTarget(
        name: name, dependencies: dependencies, path: "Tests/\(layer)/\(name)",
        resources: resources,
        swiftSettings: settings())
}

/// Returns a target for a system library, which `make deps` installs.
func systemLibrary(_ name: String, pkgConfig: String, debianPackage: String) -> Target {
    .systemLibrary(
        name: name, path: "Sources/System/\(name)", pkgConfig: pkgConfig,
        providers: [.apt([debianPackage])])
}

let system: [Target] = [
    .target(name: "CCRC", path: "Sources/System/CCRC", cSettings: [.unsafeFlags(["-O3"])]),
    .target(name: "CCurl", path: "Sources/System/CCurl"),
    .target(name: "CKerberos", path: "Sources/System/CKerberos"),
    .target(name: "CMicroHTTP", path: "Sources/System/CMicroHTTP"),
    .target(name: "CPlatform", path: "Sources/System/CPlatform"),
    // libprotobuf is linked statically, because a C++ library cannot be loaded on first use (decision 0130).
    .target(
        name: "CProtobuf", path: "Sources/System/CProtobuf",
        linkerSettings: [.linkedLibrary(":libprotobuf.a")]),
    .target(name: "CSQL", path: "Sources/System/CSQL"),
    .target(name: "CRE2", path: "Sources/System/CRE2", linkerSettings: [.linkedLibrary("re2")]),
    .target(
        name: "CRocksDB", path: "Sources/System/CRocksDB",
        linkerSettings: [.linkedLibrary("rocksdb")]),
    .target(
        name: "CTLS", path: "Sources/System/CTLS",
        linkerSettings: [.linkedLibrary("ssl"), .linkedLibrary("crypto")]),
    systemLibrary("CZlib", pkgConfig: "zlib", debianPackage: "zlib1g-dev"),
    systemLibrary("CLZ4", pkgConfig: "liblz4", debianPackage: "liblz4-dev"),
    systemLibrary("CZstd", pkgConfig: "libzstd", debianPackage: "libzstd-dev"),
    systemLibrary("CSnappy", pkgConfig: "snappy", debianPackage: "libsnappy-dev"),
    systemLibrary("CPCRE2", pkgConfig: "libpcre2-8", debianPackage: "libpcre2-dev"),
    systemLibrary("COpenSSL", pkgConfig: "libcrypto", debianPackage: "libssl-dev"),
]

// These targets run only at build time.
let generators: [Target] = [
    .target(
        name: "WireSchema", path: "Sources/Generators/WireSchema",
        exclude: ["Grammar.md", "WireSchema.md"], swiftSettings: settings(.buildTime)),
    .executableTarget(
        name: "wire-generator", dependencies: ["WireSchema"],
        path: "Sources/Generators/wire-generator", swiftSettings: settings(.buildTime)),
    .plugin(
        name: "WireGeneratorPlugin", capability: .buildTool(), dependencies: ["wire-generator"],
        path: "Sources/Generators/WireGeneratorPlugin"),
    .executableTarget(
        name: "asset-generator", path: "Sources/Generators/asset-generator",
        swiftSettings: settings(.buildTime)),
    .plugin(
        name: "AssetGeneratorPlugin", capability: .buildTool(), dependencies: ["asset-generator"],
        path: "Sources/Generators/AssetGeneratorPlugin"),
]

let core: [Target] = [
    module("Bytes", in: "Core", uses: ["CCRC"], optimize: .speed),
    module("Model", in: "Core", uses: ["Bytes"], optimize: .speed),
    module("Ports", in: "Core", uses: ["Bytes", "Model"], optimize: .speed),
]

let formats: [Target] = [
    module("TextFormats", in: "Formats", uses: ["Bytes", "Model"]),
    module("Serialization", in: "Formats", uses: ["TextFormats"], optimize: .speed),
    module(
        "Wire", in: "Formats", uses: ["Bytes", "Model", "TextFormats"], optimize: .speed,
        hasSchemas: true),
    module("WireMessages", in: "Formats", uses: ["Bytes", "Model", "Wire"], hasSchemas: true),
    module(
        "InternalRecords", in: "Formats", uses: ["Bytes", "Model", "TextFormats", "Wire"],
        hasSchemas: true),
    module(
        "Compression", in: "Formats", uses: ["CZlib", "CLZ4", "CZstd", "CSnappy", "Bytes"],
        optimize: .speed),
    module("Records", in: "Formats", uses: ["Bytes", "Model", "Compression"], optimize: .speed),
    module("ClusterHistory", in: "Formats", uses: ["Model"]),
    module("Patterns", in: "Formats", uses: ["CPCRE2", "CRE2"]),
    module("Cryptography", in: "Formats", uses: ["COpenSSL", "Bytes", "Model"]),
    module(
        "SASL", in: "Formats",
        uses: ["Bytes", "Model", "TextFormats", "Wire", "WireMessages", "Cryptography"],
        optimize: .buildTime),
    module("Configuration", in: "Formats", uses: ["Model", "TextFormats"], optimize: .buildTime),
    module("Telemetry", in: "Formats", uses: ["Bytes", "Model", "TextFormats"], optimize: .speed),
]

let stateMachines: [Target] = [
    module("Raft", in: "StateMachines", uses: ["Bytes", "Model", "TextFormats"]),
    module("Metadata", in: "StateMachines", uses: ["Model", "InternalRecords", "Configuration"]),
    module(
        "ClientMetrics", in: "StateMachines",
        uses: ["Bytes", "Model", "Compression", "Patterns", "Configuration"]),
    module("Balancing", in: "StateMachines", uses: ["Model", "TextFormats"]),
    module(
        "Controller", in: "StateMachines",
        uses: [
            "Bytes", "Model", "TextFormats", "InternalRecords", "Configuration", "Metadata",
            "ClientMetrics",
            "Balancing",
        ]),
    module("Replication", in: "StateMachines", uses: ["Model"], optimize: .speed),
    module(
        "ProducerState", in: "StateMachines", uses: ["Bytes", "Model", "Records"], optimize: .speed),
    module("Coordination", in: "StateMachines", uses: ["Model"]),
    module(
        "Groups", in: "StateMachines",
        uses: ["Bytes", "Model", "InternalRecords", "Configuration", "Metadata", "Coordination"]),
    module(
        "Transactions", in: "StateMachines",
        uses: ["Model", "InternalRecords", "Configuration", "Coordination"]),
    module("Shares", in: "StateMachines", uses: ["Model", "Configuration", "Coordination"]),
    module(
        "ShareState", in: "StateMachines",
        uses: ["Model", "InternalRecords", "Configuration", "Coordination"]),
    module("Security", in: "StateMachines", uses: ["Bytes", "Model", "SASL", "Metadata"]),
]

let io: [Target] = [
    module(
        "LogStorage", in: "IO",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Compression", "Records", "ProducerState",
        ], optimize: .speed),
    module("Platform", in: "IO", uses: ["CPlatform", "Bytes", "Model", "Ports"], optimize: .speed),
    module(
        "Networking", in: "IO", uses: ["CPlatform", "CTLS", "Bytes", "Model", "Ports", "Platform"],
        optimize: .speed),
    module(
        "HTTPClient", in: "IO",
        uses: ["CCurl", "Bytes", "Model", "Ports", "Platform", "Networking"]),
    module("HTTPRouting", in: "IO", uses: ["Bytes", "Ports"], optimize: .buildTime),
    module(
        "HTTPAccess", in: "IO", uses: ["Model", "Ports", "Telemetry", "HTTPRouting"],
        optimize: .buildTime),
    module(
        "HTTPServer", in: "IO",
        uses: ["CMicroHTTP", "Bytes", "Model", "Ports", "Platform", "Networking", "HTTPRouting"],
        optimize: .buildTime),
    module(
        "ChildSupervision", in: "IO",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "ClusterHistory", "Telemetry", "Platform",
            "Networking", "HTTPRouting", "HTTPServer",
        ]),
    module("SQLClient", in: "IO", uses: ["CSQL", "Model", "Platform"]),
    module(
        "IdentityProviders", in: "IO",
        uses: ["CKerberos", "Bytes", "Model", "Ports", "TextFormats", "Platform", "HTTPClient"],
        optimize: .buildTime),
]

let client: [Target] = [
    module(
        "ClientCore", in: "Client",
        uses: [
            "Bytes", "Model", "Wire", "WireMessages", "InternalRecords", "Compression", "Records",
            "SASL",
        ], optimize: .speed),
    module(
        "Client", in: "Client", uses: ["Bytes", "Model", "Ports", "SASL", "ClientCore"],
        optimize: .speed),
    module(
        "ClientAdmin", in: "Client",
        uses: [
            "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Records",
            "Cryptography", "ClientCore", "Client",
        ], optimize: .buildTime),
    module(
        "CompactedTopics", in: "Client",
        uses: ["Bytes", "Model", "Ports", "Wire", "WireMessages", "Telemetry", "Client"],
        optimize: .buildTime),
]

let libraries: [Target] = [
    module(
        "ClientSetup", in: "Libraries",
        uses: [
            "Model", "Ports", "TextFormats", "Compression", "Patterns", "SASL", "Configuration",
            "Platform", "Networking", "HTTPClient", "IdentityProviders", "Client",
        ], optimize: .buildTime),
    module(
        "MartletClient", in: "Libraries",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Serialization", "Records", "SASL", "Client",
            "ClientAdmin", "ClientSetup",
        ], optimize: .speed),
]

let streams: [Target] = [
    module("StreamsState", in: "Streams", uses: ["Model", "Serialization"], optimize: .speed),
    module("StreamsRocksDB", in: "Streams", uses: ["CRocksDB", "StreamsState"], optimize: .speed),
    module(
        "StreamsCore", in: "Streams",
        uses: ["Bytes", "Model", "Patterns", "Serialization", "StreamsState"], optimize: .speed),
    module(
        "StreamsDSL", in: "Streams",
        uses: ["Model", "Serialization", "StreamsState", "StreamsCore"], optimize: .speed),
    module(
        "StreamsRuntime", in: "Streams",
        uses: [
            "Bytes", "Model", "Ports", "Serialization", "Wire", "WireMessages", "Records", "Client",
            "StreamsState", "StreamsCore",
        ], optimize: .speed),
    module(
        "MartletStreams", in: "Streams",
        uses: [
            "Model", "Ports", "TextFormats", "Serialization", "Platform", "Client", "ClientSetup",
            "MartletClient", "StreamsState", "StreamsRocksDB", "StreamsCore", "StreamsDSL",
            "StreamsRuntime",
        ]),
    module(
        "MartletStreamsTesting", in: "Streams",
        uses: ["Model", "Serialization", "StreamsState", "StreamsCore"]),
]

let schemas: [Target] = [
    module("SchemaModel", in: "Schemas", uses: ["TextFormats"]),
    module(
        "Avro", in: "Schemas",
        uses: ["Bytes", "Model", "Compression", "TextFormats", "SchemaModel"]),
    module(
        "JSONSchema", in: "Schemas",
        uses: ["Bytes", "Model", "Patterns", "TextFormats", "SchemaModel"]),
    module("Protobuf", in: "Schemas", uses: ["CProtobuf", "Bytes", "TextFormats", "SchemaModel"]),
    module(
        "SchemaFormats", in: "Schemas",
        uses: ["TextFormats", "SchemaModel", "Avro", "JSONSchema", "Protobuf"], optimize: .buildTime
    ),
    module(
        "RegistryClient", in: "Schemas",
        uses: [
            "Bytes", "Configuration", "HTTPClient", "HTTPRouting", "Model", "Platform", "Ports",
            "SchemaFormats", "SchemaModel", "TextFormats",
        ]),
    module(
        "RegistryCore", in: "Schemas",
        uses: [
            "Bytes", "Cryptography", "HTTPRouting", "Model", "SchemaFormats",
            "SchemaModel", "TextFormats",
        ]),
    module(
        "RegistryService", in: "Schemas",
        uses: [
            "Bytes", "Client", "CompactedTopics", "Compression", "HTTPRouting", "Model", "Ports",
            "Records", "RegistryCore", "Telemetry", "TextFormats", "Wire", "WireMessages", "SASL",
            "HTTPAccess",
        ]),
    module(
        "RegistryServer", in: "Schemas",
        uses: [
            "Bytes", "Client", "ClientSetup", "Configuration", "HTTPClient", "HTTPRouting",
            "HTTPServer", "Model", "Networking", "Platform", "Ports", "RegistryCore",
            "RegistryService", "Telemetry", "TextFormats", "HTTPAccess",
        ], optimize: .buildTime),
    module(
        "MartletSchemas", in: "Schemas",
        uses: [
            "Avro", "Protobuf", "RegistryClient", "SchemaFormats", "SchemaModel", "Serialization",
        ]),
]

let connect: [Target] = [
    module("ConnectAPI", in: "Connect", uses: ["TextFormats"], optimize: .speed),
    module(
        "ConnectTime", in: "Connect",
        uses: ["ConnectAPI", "Model", "Platform", "Ports", "TextFormats"]),
    module(
        "ConnectConverters", in: "Connect",
        uses: ["Bytes", "ConnectAPI", "ConnectTime", "Model", "TextFormats"], optimize: .speed),
    module(
        "ConnectSchemas", in: "Connect",
        uses: [
            "Avro", "Bytes", "ConnectAPI", "ConnectConverters", "HTTPRouting", "JSONSchema",
            "Protobuf", "RegistryClient", "SchemaFormats", "SchemaModel", "TextFormats",
        ]),
    module(
        "ConnectTransforms", in: "Connect",
        uses: ["ConnectAPI", "ConnectConverters", "ConnectTime", "Patterns"]),
    module(
        "ConnectFiles", in: "Connect",
        uses: ["Bytes", "ConnectAPI", "ConnectConverters", "Platform", "Ports"],
        optimize: .buildTime),
    module(
        "ConnectDatabase", in: "Connect",
        uses: ["ConnectAPI", "Patterns", "SQLClient", "TextFormats"], optimize: .speed),
    module(
        "ConnectPostgres", in: "Connect",
        uses: [
            "Bytes", "ConnectAPI", "ConnectDatabase", "Cryptography", "Patterns", "SQLClient",
            "TextFormats",
        ],
        optimize: .speed),
    module(
        "ConnectSQL", in: "Connect",
        uses: [
            "ConnectAPI", "ConnectConverters", "ConnectDatabase", "ConnectFiles", "ConnectTime",
            "SQLClient",
        ]),
    module(
        "ConnectHTTP", in: "Connect",
        uses: [
            "Bytes", "Configuration", "ConnectAPI", "ConnectConverters", "ConnectTime",
            "HTTPClient",
            "HTTPRouting", "Model", "Platform", "Ports",
        ]),
    module(
        "ConnectS3", in: "Connect",
        uses: [
            "Bytes", "Compression", "ConnectAPI", "ConnectConverters", "ConnectHTTP", "ConnectTime",
            "Cryptography", "HTTPRouting", "Platform", "Ports", "TextFormats", "Avro",
            "ConnectSchemas", "SchemaModel",
        ]),
    module(
        "ConnectCore", in: "Connect",
        uses: ["Bytes", "Model", "TextFormats", "Cryptography", "ConnectAPI"]),
    module(
        "ConnectHerder", in: "Connect",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Wire", "WireMessages", "Telemetry",
            "HTTPRouting", "Client", "CompactedTopics", "ConnectCore",
        ], optimize: .buildTime),
    module(
        "ConnectRuntime", in: "Connect",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Records", "Patterns", "Cryptography",
            "Configuration", "Telemetry", "Platform", "Networking", "HTTPClient", "HTTPRouting",
            "HTTPServer", "Client", "ClientAdmin", "ClientSetup", "ConnectAPI", "ConnectCore",
            "ConnectHerder", "HTTPAccess",
        ]),
    module(
        "ConnectMirror", in: "Connect",
        uses: [
            "Bytes", "Model", "TextFormats", "InternalRecords", "Records", "Patterns", "Client",
            "ClientAdmin", "ClientSetup", "Configuration", "ConnectAPI", "ConnectRuntime",
        ]),
    module(
        "ConnectPlugins", in: "Connect",
        uses: [
            "ConnectMirror", "ConnectAPI", "ConnectConverters", "ConnectTransforms", "ConnectFiles",
            "ConnectPostgres", "ConnectSQL", "ConnectHTTP", "ConnectS3", "ConnectSchemas",
        ], optimize: .buildTime),
    module(
        "MartletConnect", in: "Connect",
        uses: ["Platform", "ConnectAPI", "ConnectRuntime", "ConnectPlugins"], optimize: .buildTime),
]

let console: [Target] = [
    module(
        "Diagnostics", in: "Console",
        uses: [
            "Model", "TextFormats", "WireMessages", "Coordination", "Platform", "Client",
            "ClientAdmin",
        ],
        optimize: .buildTime),
    .target(
        name: "ConsoleAssets", path: "Sources/Console/ConsoleAssets",
        exclude: ["ConsoleAssets.md", "Assets"], swiftSettings: settings(.buildTime),
        plugins: ["AssetGeneratorPlugin"]),
    module(
        "ConsoleData", in: "Console",
        uses: [
            "Bytes", "Model", "TextFormats", "Wire", "WireMessages", "InternalRecords", "Records",
            "ClusterHistory", "Platform", "ClientCore", "Client", "ClientAdmin", "SchemaModel",
        ]),
    module(
        "WebConsole", in: "Console",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Wire", "WireMessages", "Records",
            "ClusterHistory", "Cryptography", "SASL", "Configuration", "Telemetry", "Platform",
            "HTTPClient", "HTTPRouting", "HTTPServer", "Client", "ClientAdmin", "ClientSetup",
            "SchemaModel", "SchemaFormats", "RegistryClient", "Diagnostics", "ConsoleAssets",
            "ConsoleData", "Balancing", "InternalRecords", "HTTPAccess",
        ], optimize: .buildTime),
]

let server: [Target] = [
    module(
        "ServerCore", in: "Server",
        uses: [
            "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Records",
            "Patterns", "Cryptography", "SASL", "Configuration", "Telemetry", "Metadata",
            "Replication", "Shares", "Security", "LogStorage", "Compression", "ClientMetrics",
        ], optimize: .speed),
    module(
        "KRaftServer", in: "Server",
        uses: [
            "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Records",
            "Configuration", "Telemetry", "Raft", "Metadata", "Balancing", "Controller",
            "LogStorage",
            "ServerCore",
        ]),
    module(
        "LogManager", in: "Server",
        uses: ["Bytes", "Model", "Ports", "Configuration", "Telemetry", "LogStorage", "ServerCore"]),
    module(
        "RequestPipeline", in: "Server",
        uses: [
            "Bytes", "Model", "Ports", "Wire", "InternalRecords", "Cryptography", "SASL",
            "Configuration", "Telemetry", "Metadata", "Security", "ServerCore",
        ], optimize: .speed),
    module(
        "Replicas", in: "Server",
        uses: [
            "Bytes", "Model", "Ports", "Wire", "WireMessages", "Compression", "Records",
            "Configuration", "Telemetry", "Metadata", "Replication", "ProducerState",
            "Transactions", "LogStorage", "ServerCore", "LogManager",
        ], optimize: .speed),
    module(
        "Coordinators", in: "Server",
        uses: [
            "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Compression",
            "Records", "Patterns", "Configuration", "Telemetry", "Metadata", "Replication",
            "Coordination", "Groups", "Transactions", "ShareState", "Security", "LogStorage",
            "ServerCore", "LogManager", "Replicas",
        ]),
    module(
        "ShareDelivery", in: "Server",
        uses: [
            "Bytes", "Model", "Ports", "Wire", "WireMessages", "Records", "Configuration",
            "Telemetry", "Metadata", "Replication", "ProducerState", "Coordination", "Shares",
            "LogStorage", "ServerCore", "Replicas", "Coordinators", "Compression",
        ]),
    module(
        "ClusterMembership", in: "Server",
        uses: [
            "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Configuration",
            "Telemetry", "Raft", "Metadata", "Controller", "Replication", "Security", "ServerCore",
            "KRaftServer", "LogManager", "RequestPipeline", "ClusterHistory",
        ]),
    module(
        "RequestDispatch", in: "Server",
        uses: [
            "Balancing", "Bytes", "Model", "Ports", "Wire", "WireMessages", "Metadata",
            "Controller",
            "Replication", "Security", "ServerCore", "LogManager", "RequestPipeline", "Replicas",
            "Coordinators", "ShareDelivery", "ClusterMembership",
        ]),
    module(
        "KafkaAPIs", in: "Server",
        uses: [
            "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Records",
            "Patterns", "Cryptography", "Configuration", "Telemetry", "Raft", "Metadata",
            "Controller", "Replication", "ProducerState", "Coordination", "Groups", "Transactions",
            "Shares", "ShareState", "Security", "LogStorage", "ServerCore", "KRaftServer",
            "LogManager", "RequestPipeline", "Replicas", "Coordinators", "ShareDelivery",
            "ClusterMembership", "RequestDispatch", "Compression", "ClientMetrics",
        ]),
    module(
        "NodeMetrics", in: "Server",
        uses: [
            "Bytes", "Model", "Ports", "Wire", "WireMessages", "Configuration", "Telemetry",
            "Metadata", "Replication", "Groups", "LogStorage", "ServerCore", "LogManager",
            "Replicas", "Coordinators", "RequestDispatch",
        ]),
    module(
        "Broker", in: "Server",
        uses: [
            "Bytes", "Model", "Ports", "InternalRecords", "Records", "Configuration", "Telemetry",
            "Raft", "Metadata", "Controller", "Replication", "LogStorage", "ServerCore",
            "KRaftServer", "LogManager", "RequestPipeline", "Replicas", "ClusterMembership",
            "RequestDispatch", "KafkaAPIs", "NodeMetrics", "ClusterHistory", "HTTPRouting",
            "HTTPAccess",
        ], optimize: .buildTime),
]

let tools: [Target] = [
    module(
        "ToolIO", in: "Tools",
        uses: [
            "Bytes", "Model", "TextFormats", "Platform", "Client", "ClientAdmin",
        ]),
    module(
        "ToolKit", in: "Tools",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Configuration", "Metadata", "Platform",
            "IdentityProviders", "Client", "ClientAdmin", "ClientSetup", "ConnectAPI",
            "ConnectTime", "Diagnostics", "ToolIO",
        ], optimize: .buildTime),
    module(
        "AdminTools", in: "Tools",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Wire", "WireMessages", "Configuration",
            "Metadata", "Balancing",
            "LogStorage", "Platform", "Networking", "Client", "ClientAdmin", "ToolIO", "ToolKit",
        ], optimize: .buildTime),
    module(
        "GroupTools", in: "Tools",
        uses: ["Model", "Patterns", "Client", "ClientAdmin", "ToolIO", "ToolKit"],
        optimize: .buildTime),
    module(
        "ClientTools", in: "Tools",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Compression", "Records", "Configuration",
            "Platform", "Client", "ClientAdmin", "ClientSetup", "ToolIO", "ToolKit",
            "InternalRecords", "Protobuf", "RegistryClient", "SchemaFormats", "SchemaModel",
        ]),
    module(
        "StorageTools", in: "Tools",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Wire", "InternalRecords", "Compression",
            "Records", "Cryptography", "Configuration", "Metadata", "LogStorage", "Platform",
            "Networking", "Client", "ClientAdmin", "ToolIO", "ToolKit",
        ], optimize: .buildTime),
    module(
        "NodeTools", in: "Tools",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Wire", "WireMessages", "Configuration",
            "Metadata", "LogStorage", "Platform", "Networking", "Client", "ClientAdmin",
            "ClientSetup", "Diagnostics", "ToolIO", "ToolKit", "StorageTools", "RegistryServer",
            "Telemetry", "Balancing", "Records", "HTTPClient",
        ], optimize: .buildTime),
    module(
        "ConnectTools", in: "Tools",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Records", "Configuration", "Platform",
            "HTTPClient", "HTTPRouting", "Client", "ClientAdmin", "ClientSetup", "ConnectCore",
            "ConnectRuntime", "ToolIO", "ToolKit",
        ], optimize: .buildTime),
    module(
        "SchemaTools", in: "Tools",
        uses: [
            "Bytes", "Client", "Model", "Platform", "Records", "RegistryClient", "SchemaFormats",
            "SchemaModel", "TextFormats", "ToolIO", "ToolKit",
        ], optimize: .buildTime),
    module(
        "Tools", in: "Tools",
        uses: [
            "Platform", "ToolIO", "ToolKit", "AdminTools", "GroupTools", "ClientTools",
            "StorageTools", "NodeTools", "ConnectTools", "ConnectRuntime", "ConnectPlugins",
            "ConnectMirror", "SchemaTools", "Model", "TextFormats", "SASL", "Configuration",
            "Telemetry", "HTTPServer", "Client", "ClientSetup", "WebConsole",
        ], optimize: .buildTime),
]

let simulation: [Target] = [
    module("SimulatedIO", in: "Simulation", uses: ["Bytes", "Model", "Ports", "Wire"]),
    module(
        "Simulation", in: "Simulation",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Wire", "WireMessages", "InternalRecords",
            "Compression", "Records", "Configuration", "Telemetry", "Raft", "Metadata", "Balancing",
            "LogStorage", "Client", "ServerCore", "Broker", "SimulatedIO",
        ]),
    module(
        "RegistrySimulation", in: "Simulation",
        uses: [
            "Bytes", "Client", "HTTPRouting", "Model", "Ports", "RegistryCore", "RegistryService",
            "SimulatedIO", "Simulation", "Telemetry", "TextFormats", "Wire",
        ], optimize: .buildTime),
]

// This product is above the simulator, and is the only library that contains the broker.
let streamsSimulation = module(
    "MartletStreamsSimulation", in: "Streams",
    uses: [
        "Bytes", "Model", "Ports", "Serialization", "Wire", "WireMessages", "Records", "Client",
        "StreamsState", "StreamsCore", "StreamsRuntime", "SimulatedIO", "Simulation",
    ])

let unitTests: [Target] = [
    tests("BytesTests", in: "Core", uses: ["Bytes"]),
    tests("ModelTests", in: "Core", uses: ["Model"]),
    tests("WireSchemaTests", in: "Generators", uses: ["WireSchema"]),
    tests("TextFormatsTests", in: "Formats", uses: ["Bytes", "Model", "TextFormats"]),
    tests(
        "WireTests", in: "Formats",
        uses: ["Bytes", "Model", "TextFormats", "Wire", "WireMessages", "InternalRecords"]),
    tests(
        "WireMessagesTests", in: "Formats",
        uses: [
            "Bytes", "Model", "WireSchema", "TextFormats", "Wire", "WireMessages",
            "InternalRecords",
        ],
        resources: ["captured.txt", "capture.py", "golden.txt", "independent_codec.py"].map {
            .copy($0)
        }),
    tests("CompressionTests", in: "Formats", uses: ["Bytes", "Model", "Compression"]),
    tests(
        "RecordsTests", in: "Formats",
        uses: ["Bytes", "Model", "Compression", "Records", "TestSupport"]),
    tests("SerializationTests", in: "Formats", uses: ["Serialization"]),
    tests("PatternsTests", in: "Formats", uses: ["Patterns"]),
    tests("CryptographyTests", in: "Formats", uses: ["Bytes", "Model", "Cryptography"]),
    tests("SASLTests", in: "Formats", uses: ["Bytes", "Model", "Cryptography", "SASL"]),
    tests("ConfigurationTests", in: "Formats", uses: ["Model", "TextFormats", "Configuration"]),
    tests("TelemetryTests", in: "Formats", uses: ["Bytes", "Model", "Telemetry"]),
    tests(
        "RaftTests", in: "StateMachines", uses: ["Bytes", "Model", "Raft", "TestSupport"],
        resources: [.embedInCode("Scenarios")]),
    tests("MetadataTests", in: "StateMachines", uses: ["Model", "InternalRecords", "Metadata"]),
    tests("BalancingTests", in: "StateMachines", uses: ["Model", "TextFormats", "Balancing"]),
    tests(
        "ControllerTests", in: "StateMachines",
        uses: [
            "Bytes", "Model", "InternalRecords", "Configuration", "Metadata", "Balancing",
            "Controller",
            "TestSupport",
        ]),
    tests("ReplicationTests", in: "StateMachines", uses: ["Model", "Replication", "TestSupport"]),
    tests(
        "ProducerStateTests", in: "StateMachines",
        uses: ["Bytes", "Model", "Records", "ProducerState", "TestSupport"]),
    tests("CoordinationTests", in: "StateMachines", uses: ["Model", "Coordination"]),
    tests(
        "GroupsTests", in: "StateMachines",
        uses: ["Bytes", "Model", "InternalRecords", "Metadata", "Coordination", "Groups"]),
    tests(
        "TransactionsTests", in: "StateMachines",
        uses: ["Model", "InternalRecords", "Coordination", "Transactions"]),
    tests(
        "ClientMetricsTests", in: "StateMachines",
        uses: ["Bytes", "Model", "Compression", "ClientMetrics"]),
    tests(
        "SharesTests", in: "StateMachines",
        uses: ["Model", "Coordination", "Shares", "TestSupport"]),
    tests(
        "ShareStateTests", in: "StateMachines",
        uses: ["Model", "InternalRecords", "Configuration", "Coordination", "ShareState"]),
    tests(
        "SecurityTests", in: "StateMachines",
        uses: ["Bytes", "Model", "Cryptography", "SASL", "Security"]),
    tests(
        "LogStorageTests", in: "IO",
        uses: [
            "Bytes", "Model", "Ports", "Compression", "Records", "ProducerState", "LogStorage",
            "TestSupport",
        ]),
    tests("PlatformTests", in: "IO", uses: ["CPlatform", "Bytes", "Model", "Ports", "Platform"]),
    tests(
        "NetworkingTests", in: "IO", uses: ["Bytes", "Model", "Ports", "Platform", "Networking"]),
    tests(
        "HTTPClientTests", in: "IO",
        uses: ["Bytes", "Model", "Ports", "Platform", "Networking", "HTTPClient"]),
    tests(
        "HTTPServerTests", in: "IO",
        uses: ["Bytes", "Ports", "HTTPRouting", "HTTPServer"]),
    tests(
        "HTTPAccessTests", in: "IO",
        uses: ["Bytes", "Model", "Ports", "Telemetry", "HTTPRouting", "HTTPAccess"]),
    tests(
        "ChildSupervisionTests", in: "IO",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "ClusterHistory", "HTTPRouting",
            "ChildSupervision",
        ]),
    tests("SQLClientTests", in: "IO", uses: ["Platform", "SQLClient"]),
    tests(
        "IdentityProvidersTests", in: "IO", uses: ["Bytes", "Model", "Ports", "IdentityProviders"]),
    tests(
        "ClientTests", in: "Client",
        uses: [
            "Bytes", "Model", "Wire", "WireMessages", "InternalRecords", "Records", "SASL",
            "ClientCore", "Client", "ClientAdmin", "TestSupport",
        ]),
    tests(
        "StreamsEngineTests", in: "Streams",
        uses: [
            "Model", "Serialization", "StreamsState", "StreamsRocksDB", "StreamsCore",
            "MartletStreamsTesting",
        ]),
    tests(
        "StreamsRuntimeTests", in: "Streams",
        uses: [
            "Model", "Serialization", "WireMessages", "Client", "StreamsState", "StreamsCore",
            "StreamsDSL", "StreamsRuntime", "MartletStreamsSimulation",
        ]),
    tests(
        "StreamsDSLTests", in: "Streams",
        uses: [
            "Serialization", "StreamsState", "StreamsCore", "StreamsDSL", "MartletStreamsTesting",
        ]),
    tests(
        "ConnectPostgresTests", in: "Connect",
        uses: ["ConnectAPI", "ConnectDatabase", "ConnectPostgres", "Model", "SQLClient"]),
    tests("ConnectMirrorTests", in: "Connect", uses: ["Model", "ConnectMirror"]),
    tests(
        "ConnectPluginTests", in: "Connect",
        uses: [
            "ConnectAPI", "ConnectConverters", "ConnectTime", "ConnectTransforms", "Platform",
            "TextFormats",
        ]),
    tests(
        "BrokerTests", in: "Server",
        uses: [
            "Bytes", "Model", "Ports", "TextFormats", "Wire", "WireMessages", "InternalRecords",
            "Compression", "Records", "SASL", "Configuration", "Telemetry", "Raft", "Metadata",
            "Controller", "Replication", "Shares", "ShareState", "Security", "LogStorage",
            "ServerCore", "KRaftServer", "LogManager", "RequestPipeline", "Replicas",
            "Coordinators", "ShareDelivery", "ClusterMembership", "RequestDispatch", "KafkaAPIs",
            "NodeMetrics", "Broker", "TestSupport",
        ]),
    tests(
        "ToolsTests", in: "Tools",
        uses: [
            "Bytes", "Model", "TextFormats", "Wire", "InternalRecords", "Records", "Cryptography",
            "Ports", "Configuration", "Telemetry", "Metadata", "Platform", "ClientCore", "Client",
            "ClientAdmin", "ClientSetup", "Diagnostics", "ToolIO", "ToolKit", "AdminTools",
            "GroupTools", "WireMessages",
            "ClientTools", "StorageTools", "NodeTools", "Tools", "TestSupport",
        ]),
    tests(
        "WebConsoleTests", in: "Console",
        uses: [
            "Bytes", "Model", "Records", "ClusterHistory", "SchemaFormats", "SchemaModel",
            "TextFormats", "ConsoleData", "WebConsole",
        ]),
    tests(
        "SimulationTests", in: "Simulation",
        uses: [
            "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Records",
            "Metadata", "Shares", "Client", "ServerCore", "Coordinators", "ShareDelivery",
            "RequestDispatch", "Broker", "SimulatedIO", "Simulation", "TestSupport", "LogStorage",
        ]),
    tests(
        "ConnectCoreTests", in: "Connect", uses: ["Bytes", "Model", "ConnectAPI", "ConnectCore"]),
    tests(
        "ConnectHerderTests", in: "Connect",
        uses: [
            "Bytes", "Model", "Ports", "Telemetry", "HTTPRouting", "Client", "SimulatedIO",
            "Simulation", "ConnectCore", "ConnectHerder",
        ]),
    tests(
        "RegistryTests", in: "Schemas",
        uses: ["Bytes", "HTTPRouting", "Model", "RegistryCore", "RegistrySimulation"]),
    tests(
        "SchemaLimitTests", in: "Schemas",
        uses: [
            "Avro",
            "Bytes", "ConnectAPI", "ConnectSchemas", "Protobuf", "RegistryClient", "SchemaFormats",
            "SchemaModel",
        ]),
]

let projectTests: [Target] = [
    .target(
        name: "TestSupport", dependencies: ["Bytes", "Model", "Ports"], path: "Tests/TestSupport",
        swiftSettings: settings()),
    .executableTarget(
        name: "ClientScenarios", dependencies: ["MartletClient"],
        path: "Tests/Libraries/ClientScenarios", swiftSettings: settings(.buildTime)),
    .executableTarget(
        name: "PlannerBench", dependencies: ["Model", "Balancing"],
        path: "Tests/StateMachines/PlannerBench", swiftSettings: settings()),
    .executableTarget(
        name: "ClientBench", dependencies: ["MartletClient"], path: "Tests/Libraries/ClientBench",
        swiftSettings: settings(.speed)),
    .executableTarget(
        name: "StreamsScenarios",
        dependencies: ["Bytes", "Platform", "MartletStreams", "MartletStreamsTesting"],
        path: "Tests/Streams/StreamsScenarios", swiftSettings: settings(.speed)),
    .executableTarget(
        name: "SchemaScenarios",
        dependencies: ["Bytes", "Platform", "TextFormats", "SchemaModel", "SchemaFormats"],
        path: "Tests/Schemas/SchemaScenarios", swiftSettings: settings(.buildTime)),
    .executableTarget(
        name: "SerdeScenarios",
        dependencies: [
            "Bytes", "Platform", "TextFormats", "Avro", "MartletSchemas", "ConnectAPI",
            "ConnectConverters", "ConnectSchemas",
        ], path: "Tests/Schemas/SerdeScenarios", swiftSettings: settings(.buildTime)),
    .executableTarget(
        name: "ConnectScenarios", dependencies: ["Bytes", "Ports", "Platform", "MartletConnect"],
        path: "Tests/Connect/ConnectScenarios", swiftSettings: settings(.buildTime)),
    .testTarget(
        name: "ArchitectureTests",
        dependencies: [
            "Model", "TextFormats", "Wire", "Configuration", "ServerCore", "RequestDispatch",
            "KafkaAPIs", "ConnectAPI", "ConnectPlugins", "ConnectRuntime", "ToolKit", "Tools",
        ],
        swiftSettings: settings()),
]

// These examples are targets of this package, so that testing them does not compile the libraries a second time.
let examples: [Target] = [
    .executableTarget(
        name: "CounterWorker", dependencies: ["MartletConnect"],
        path: "docs/examples/connect-worker/CounterWorker", swiftSettings: settings()),
    .executableTarget(
        name: "WordCount", dependencies: ["MartletStreams"],
        path: "docs/examples/streams/WordCount",
        swiftSettings: settings()),
    .executableTarget(
        name: "OrderTotals", dependencies: ["MartletSchemas", "MartletStreams"],
        path: "docs/examples/streams/OrderTotals", swiftSettings: settings()),
    .executableTarget(
        name: "OrderConfirmations", dependencies: ["MartletStreams"],
        path: "docs/examples/streams/OrderConfirmations", swiftSettings: settings()),
    .testTarget(
        name: "StreamsExampleTests",
        dependencies: [
            "MartletStreams", "MartletStreamsTesting", "WordCount", "OrderConfirmations",
        ],
        path: "docs/examples/streams/StreamsExampleTests", swiftSettings: settings()),
]

// The simulator is single-threaded, so its release build uses non-atomic reference counting. This is limited to x86-64
// Linux, because on other platforms `swift_retain` preserves registers that the non-atomic variant does not. The linker
// can only redirect these symbols if the runtime is linked statically.
#if arch(x86_64) && os(Linux)
let nonAtomicReferenceCounting: [LinkerSetting] = [
    .unsafeFlags(
        ["-static-stdlib"]
            + ["retain", "release"].flatMap {
                [
                    "-Xlinker", "--wrap=swift_\($0)",
                    "-Xlinker", "--defsym=__wrap_swift_\($0)=swift_nonatomic_\($0)",
                ]
            }, .when(configuration: .release))
]
#else
let nonAtomicReferenceCounting: [LinkerSetting] = []
#endif

let executables: [Target] = [
    .executableTarget(
        name: "martlet",
        dependencies: [
            "Bytes", "Model", "Ports", "TextFormats", "Configuration", "Telemetry", "Platform",
            "Networking", "HTTPClient", "IdentityProviders", "ClientSetup", "ServerCore", "Broker",
            "ToolKit", "StorageTools", "Tools", "RegistryServer", "ClusterHistory", "HTTPRouting",
            "HTTPServer", "WebConsole", "ChildSupervision",
        ],
        path: "Sources/Executables/martlet", swiftSettings: settings(),
        // The static runtime exports every symbol by default, which adds 2 MiB to each process (decision 0131).
        linkerSettings: [
            .unsafeFlags(["-Xlinker", "--no-export-dynamic"], .when(configuration: .release))
        ]),
    .executableTarget(
        name: "simulate",
        dependencies: [
            "Bytes", "Platform", "Simulation", "MartletStreamsSimulation", "RegistrySimulation",
        ],
        path: "Sources/Executables/simulate", swiftSettings: settings(),
        linkerSettings: nonAtomicReferenceCounting),
]

let targets = [
    system, generators, core, formats, stateMachines, io, client, libraries, streams, schemas,
    connect, console, server, tools, simulation,
    [streamsSimulation], executables, unitTests, projectTests, examples,
]

let libraryNames = [
    "MartletClient", "MartletConnect", "MartletSchemas", "MartletStreams", "MartletStreamsTesting",
    "MartletStreamsSimulation",
]
let products: [Product] = libraryNames.map { .library(name: $0, targets: [$0]) }

/// Renames the internal Swift modules, such as `Model` to `_MartletModel`, because module names must be unique in a
/// program. Compiler aliases let the sources import them by their short names (decision 0099).
///
/// The linker receives the modules in alphabetical order, so those in `last` get the prefix `_Martlet_`.
func prefixingInternalModules(of targets: [Target], linkingLast last: [Target]) -> [Target] {
    func name(of dependency: Target.Dependency) -> String? {
        if case .byNameItem(let name, _) = dependency { name } else { nil }
    }
    let swiftTargets = targets.filter { $0.swiftSettings != nil }
    let renamed = Set(swiftTargets.filter { $0.type == .regular }.map(\.name)).subtracting(
        libraryNames)
    let linkedLast = Set(last.map(\.name))
    func prefixed(_ name: String) -> String {
        (linkedLast.contains(name) ? "_Martlet_" : "_Martlet") + name
    }
    let direct = Dictionary(
        uniqueKeysWithValues: targets.map { ($0.name, $0.dependencies.compactMap(name)) })
    for target in swiftTargets {
        // A target gets only the aliases that it needs, so that adding a module does not recompile the others.
        var reachable: Set<String> = []
        var pending = [target.name]
        while let next = pending.popLast() {
            if reachable.insert(next).inserted { pending += direct[next] ?? [] }
        }
        let aliases = reachable.intersection(renamed).sorted()
        target.swiftSettings?.append(
            .unsafeFlags(aliases.flatMap { ["-module-alias", "\($0)=\(prefixed($0))"] }))
        if renamed.contains(target.name) { target.name = prefixed(target.name) }
        target.dependencies = target.dependencies.map { dependency in
            guard let name = name(of: dependency), renamed.contains(name) else { return dependency }
            return .byName(name: prefixed(name))
        }
    }
    return targets
}

// A broker runs almost none of this code. Keeping it apart from the broker's code saves memory (decision 0131).
let applications = [client, libraries, streams, schemas, connect, console, tools]

let package = Package(
    name: "martlet", products: products,
    targets: prefixingInternalModules(
        of: Array(targets.joined()), linkingLast: Array(applications.joined())))
