// swift-tools-version: 6.3
// The module graph, one entry per module. docs/ARCHITECTURE.md explains the layers, and Tests/House enforces them.

import PackageDescription

let houseSettings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .strictMemorySafety(),
    .treatAllWarnings(as: .error),
    .unsafeFlags(
        ["-enforce-exclusivity=unchecked", "-cross-module-optimization"],
        .when(configuration: .release)),
]

/// Returns a library target with the project's compiler settings.
func room(
    _ name: String, _ uses: [Target.Dependency] = [], plugins: [Target.PluginUsage] = [],
    exclude: [String] = []
) -> Target {
    .target(
        name: name, dependencies: uses, exclude: exclude, swiftSettings: houseSettings,
        plugins: plugins)
}

/// Returns a test target. It may import the dependencies of the module under test.
func tests(_ name: String, _ uses: [Target.Dependency], resources: [Resource] = []) -> Target {
    .testTarget(name: name, dependencies: uses, resources: resources, swiftSettings: houseSettings)
}

/// Returns a target for a system library, which `make deps` installs.
func system(_ name: String, _ pkgConfig: String, _ debianPackage: String) -> Target {
    .systemLibrary(
        name: name, path: "Sources/System/\(name)", pkgConfig: pkgConfig,
        providers: [.apt([debianPackage])])
}

// The simulator is single-threaded, so its release build uses non-atomic reference counting. This is limited to x86-64
// Linux, because on other platforms `swift_retain` preserves registers that the non-atomic variant does not. The linker
// can only redirect these symbols if the runtime is linked statically.
#if arch(x86_64) && os(Linux)
let countsWithoutLocks: [LinkerSetting] = [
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
let countsWithoutLocks: [LinkerSetting] = []
#endif

let package = Package(
    name: "martlet",
    targets: [
        // C targets, which the Swift modules below wrap.
        .target(name: "CCRC", cSettings: [.unsafeFlags(["-O3"])]),
        .target(name: "CPlatform"),
        .target(name: "CRE2", linkerSettings: [.linkedLibrary("re2")]),
        .target(name: "CTLS", linkerSettings: [.linkedLibrary("ssl"), .linkedLibrary("crypto")]),
        system("CZlib", "zlib", "zlib1g-dev"),
        system("CLZ4", "liblz4", "liblz4-dev"),
        system("CZstd", "libzstd", "libzstd-dev"),
        system("CSnappy", "snappy", "libsnappy-dev"),
        system("COpenSSL", "libcrypto", "libssl-dev"),

        // Layer 0: foundation
        room("Bytes", ["CCRC"], exclude: ["Bytes.md"]),
        room("Model", ["Bytes"], exclude: ["Model.md"]),
        room("Ports", ["Bytes", "Model"], exclude: ["Ports.md"]),

        // Layer 1: formats
        room("WireSchema", exclude: ["Grammar.md", "WireSchema.md"]),
        room(
            "Wire", ["Bytes", "Model"], plugins: ["WireGeneratorPlugin"],
            exclude: ["Wire.md"]),
        room(
            "WireMessages", ["Wire", "Bytes", "Model"], plugins: ["WireGeneratorPlugin"],
            exclude: ["WireMessages.md"]),
        room(
            "InternalRecords", ["Wire", "Bytes", "Model"], plugins: ["WireGeneratorPlugin"],
            exclude: ["InternalRecords.md"]),
        room(
            "Compression", ["Bytes", "CZlib", "CLZ4", "CZstd", "CSnappy"],
            exclude: ["Compression.md"]),
        room("Patterns", ["CRE2"], exclude: ["Patterns.md"]),
        room(
            "Cryptography", ["Bytes", "Model", "COpenSSL"], exclude: ["Cryptography.md"]),
        room(
            "SASL", ["Bytes", "Model", "Wire", "WireMessages", "Cryptography"],
            exclude: ["SASL.md"]),
        room("Configuration", ["Model"], exclude: ["Configuration.md"]),
        room("Records", ["Bytes", "Model", "Compression"], exclude: ["Records.md"]),
        room("Telemetry", ["Bytes", "Model"], exclude: ["Telemetry.md"]),

        // Layer 2: state machines
        room("Raft", ["Bytes", "Model"], exclude: ["Raft.md"]),
        room("Metadata", ["Bytes", "Model", "InternalRecords"], exclude: ["Metadata.md"]),
        room(
            "Controller", ["Bytes", "Model", "InternalRecords", "Metadata", "Configuration"],
            exclude: ["Controller.md"]),
        room("Replication", ["Model"], exclude: ["Replication.md"]),
        room("ProducerState", ["Bytes", "Model", "Records"], exclude: ["ProducerState.md"]),
        room("Coordination", ["Model"], exclude: ["Coordination.md"]),
        room(
            "Groups",
            ["Bytes", "Model", "InternalRecords", "Metadata", "Coordination", "Configuration"],
            exclude: ["Groups.md"]),
        room(
            "Transactions", ["Model", "InternalRecords", "Coordination", "Configuration"],
            exclude: ["Transactions.md"]),
        room(
            "ShareState", ["Model", "InternalRecords", "Coordination", "Configuration"],
            exclude: ["ShareState.md"]),
        room("Shares", ["Model", "Coordination", "Configuration"], exclude: ["Shares.md"]),
        room("Security", ["Bytes", "Model", "Metadata", "SASL"], exclude: ["Security.md"]),

        // Layer 3: I/O
        room(
            "LogStorage", ["Bytes", "Model", "Ports", "Records", "Compression", "ProducerState"],
            exclude: ["LogStorage.md"]),
        room(
            "Platform", ["Bytes", "Model", "Ports", "CPlatform"], exclude: ["Platform.md"]),
        room(
            "Networking", ["Bytes", "Model", "Ports", "Platform", "CPlatform", "CTLS"],
            exclude: ["Networking.md"]),

        // Layer 4: drivers
        room(
            "ServerCore",
            [
                "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Patterns",
                "Cryptography", "SASL", "Configuration", "Records", "Telemetry", "Metadata",
                "Replication", "Shares", "Security", "LogStorage",
            ], exclude: ["ServerCore.md"]),
        room(
            "KRaftServer",
            [
                "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords",
                "Configuration", "Records", "Telemetry", "Raft", "Metadata", "Controller",
                "LogStorage", "ServerCore",
            ], exclude: ["KRaftServer.md"]),
        room(
            "LogManager",
            [
                "Bytes", "Model", "Ports", "Configuration", "Telemetry", "LogStorage", "ServerCore",
            ], exclude: ["LogManager.md"]),
        room(
            "RequestPipeline",
            [
                "Bytes", "Model", "Ports", "Wire", "InternalRecords", "Cryptography", "SASL",
                "Configuration", "Telemetry", "Metadata", "Security", "ServerCore",
            ], exclude: ["RequestPipeline.md"]),
        room(
            "Replicas",
            [
                "Bytes", "Model", "Ports", "Wire", "WireMessages", "Compression", "Configuration",
                "Records", "Telemetry", "Metadata", "Replication", "ProducerState", "Transactions",
                "LogStorage", "ServerCore", "LogManager",
            ], exclude: ["Replicas.md"]),
        room(
            "Coordinators",
            [
                "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Compression",
                "Patterns", "Configuration", "Records", "Telemetry", "Metadata", "Replication",
                "Coordination", "Groups", "Transactions", "ShareState", "Security", "LogStorage",
                "ServerCore", "LogManager", "Replicas",
            ], exclude: ["Coordinators.md"]),
        room(
            "ShareDelivery",
            [
                "Bytes", "Model", "Ports", "Wire", "WireMessages", "Configuration", "Records",
                "Telemetry", "Metadata", "Replication", "ProducerState", "Coordination", "Shares",
                "LogStorage", "ServerCore", "Replicas", "Coordinators",
            ], exclude: ["ShareDelivery.md"]),
        room(
            "ClusterMembership",
            [
                "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords",
                "Configuration", "Telemetry", "Raft", "Metadata", "Controller", "Replication",
                "Security", "ServerCore", "KRaftServer", "LogManager", "RequestPipeline",
            ], exclude: ["ClusterMembership.md"]),
        room(
            "RequestDispatch",
            [
                "Bytes", "Model", "Ports", "Wire", "WireMessages", "Metadata", "Controller",
                "Replication", "Security", "ServerCore", "LogManager", "RequestPipeline",
                "Replicas", "Coordinators", "ShareDelivery", "ClusterMembership",
            ], exclude: ["RequestDispatch.md"]),
        room(
            "KafkaAPIs",
            [
                "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Patterns",
                "Cryptography", "Configuration", "Records", "Telemetry", "Raft", "Metadata",
                "Controller", "Replication", "ProducerState", "Coordination", "Groups",
                "Transactions", "ShareState", "Shares", "Security", "LogStorage", "ServerCore",
                "KRaftServer", "LogManager", "RequestPipeline", "Replicas", "Coordinators",
                "ShareDelivery", "ClusterMembership", "RequestDispatch",
            ], exclude: ["KafkaAPIs.md"]),
        room(
            "Broker",
            [
                "Bytes", "Model", "Ports", "InternalRecords", "Configuration", "Telemetry", "Raft",
                "Metadata", "Controller", "Replication", "LogStorage", "ServerCore", "KRaftServer",
                "LogManager", "RequestPipeline", "Replicas", "ClusterMembership", "RequestDispatch",
                "KafkaAPIs",
            ], exclude: ["Broker.md"]),
        room(
            "Client",
            [
                "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Compression",
                "Records", "Cryptography", "SASL",
            ], exclude: ["Client.md"]),
        room(
            "Simulation",
            [
                "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords",
                "Configuration", "Telemetry", "Records", "Metadata", "Raft", "LogStorage",
                "ServerCore", "Broker", "Client",
            ], exclude: ["Simulation.md"]),
        room(
            "Tools",
            [
                "Bytes", "Model", "Ports", "Wire", "WireMessages", "InternalRecords", "Compression",
                "Records", "Configuration", "LogStorage", "ProducerState", "Metadata", "Client",
                "Patterns", "SASL", "Cryptography", "Platform", "Networking",
            ], exclude: ["Tools.md"]),

        // Layer 5: executables
        .executableTarget(
            name: "martlet",
            dependencies: [
                "Bytes", "Model", "Ports", "Configuration", "Telemetry", "ServerCore", "Broker",
                "Tools", "Platform", "Networking",
            ],
            swiftSettings: houseSettings),
        .executableTarget(
            name: "simulate", dependencies: ["Platform", "Simulation"],
            swiftSettings: houseSettings,
            linkerSettings: countsWithoutLocks),
        .executableTarget(
            name: "wire-generator", dependencies: ["WireSchema"], swiftSettings: houseSettings),
        .plugin(
            name: "WireGeneratorPlugin", capability: .buildTool(), dependencies: ["wire-generator"],
            path: "Sources/WireGeneratorPlugin"),

        .target(
            name: "TestSupport", dependencies: ["Bytes", "Model", "Ports"],
            path: "Tests/TestSupport",
            swiftSettings: houseSettings),
        tests("BytesTests", ["Bytes"]),
        tests("ConfigurationTests", ["Configuration", "Model"]),
        tests("House", ["Configuration", "Tools", "ServerCore", "RequestDispatch", "KafkaAPIs", "Model", "Wire"]),
        tests("TelemetryTests", ["Telemetry", "Bytes", "Model"]),
        tests("ModelTests", ["Model"]),
        tests(
            "LogStorageTests",
            [
                "LogStorage", "Bytes", "Model", "Ports", "Records", "Compression", "ProducerState",
                "TestSupport",
            ]),
        tests("ReplicationTests", ["Replication", "Model", "TestSupport"]),
        tests("RecordsTests", ["Records", "Compression", "Bytes", "Model", "TestSupport"]),
        tests("CompressionTests", ["Compression", "Bytes", "Model"]),
        tests("CryptographyTests", ["Cryptography", "Bytes", "Model"]),
        tests("WireSchemaTests", ["WireSchema"]),
        tests("WireTests", ["Bytes", "Model", "Wire", "WireMessages", "InternalRecords"]),
        tests(
            "WireMessagesTests",
            ["Bytes", "Model", "Wire", "WireMessages", "InternalRecords", "WireSchema"],
            resources: ["captured.txt", "capture.py", "golden.txt", "independent_codec.py"].map {
                .copy($0)
            }),
        tests(
            "ToolsTests",
            [
                "Tools", "Client", "Cryptography", "Configuration", "InternalRecords", "Metadata",
                "Wire", "Records", "Bytes", "Model", "Telemetry", "TestSupport",
            ]),
        tests(
            "ClientTests",
            [
                "Client", "SASL", "Wire", "WireMessages", "InternalRecords", "Records",
                "Compression", "Bytes", "Model", "TestSupport",
            ]),
        tests("SecurityTests", ["Security", "SASL", "Cryptography", "Bytes", "Model"]),
        tests("SASLTests", ["SASL", "Cryptography", "Wire", "WireMessages", "Bytes", "Model"]),
        tests("ProducerStateTests", ["ProducerState", "Records", "Bytes", "Model", "TestSupport"]),
        tests(
            "RaftTests", ["Raft", "Bytes", "Model", "TestSupport"],
            resources: [.embedInCode("Scenarios")]),
        tests(
            "BrokerTests",
            [
                "ServerCore", "KRaftServer", "LogManager", "RequestPipeline", "Replicas",
                "Coordinators", "ShareDelivery", "ClusterMembership", "RequestDispatch",
                "KafkaAPIs", "Broker", "Bytes", "Model", "Ports", "Wire", "WireMessages",
                "InternalRecords", "Configuration", "Telemetry", "Raft", "Metadata", "Controller",
                "LogStorage", "Security", "SASL", "ShareState", "Shares", "TestSupport",
            ]),
        tests(
            "SimulationTests",
            [
                "Simulation", "Bytes", "Model", "Ports", "Client", "ServerCore", "Coordinators",
                "ShareDelivery", "RequestDispatch", "Broker", "Metadata", "InternalRecords",
                "Records", "Shares", "Wire", "WireMessages", "TestSupport",
            ]),
        tests("PatternsTests", ["Patterns"]),
        tests("CoordinationTests", ["Coordination", "Model"]),
        tests(
            "GroupsTests",
            [
                "Groups", "Coordination", "Metadata", "InternalRecords", "Configuration", "Bytes",
                "Model", "TestSupport",
            ]),
        tests(
            "TransactionsTests",
            [
                "Transactions", "Coordination", "InternalRecords", "Configuration", "Model",
                "TestSupport",
            ]),
        tests(
            "SharesTests", ["Shares", "Coordination", "Configuration", "Model", "TestSupport"]),
        tests(
            "ShareStateTests",
            [
                "ShareState", "Coordination", "InternalRecords", "Configuration", "Bytes", "Model",
                "TestSupport",
            ]),
        tests("MetadataTests", ["Metadata", "Bytes", "Model", "InternalRecords"]),
        tests(
            "ControllerTests",
            [
                "Controller", "Metadata", "Configuration", "Bytes", "Model", "InternalRecords",
                "TestSupport",
            ]),
        tests("PlatformTests", ["Bytes", "Model", "Ports", "Platform", "CPlatform"]),
        tests("NetworkingTests", ["Bytes", "Model", "Ports", "Platform", "Networking"]),
    ]
)
