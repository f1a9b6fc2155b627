import Testing

@Suite("Module layering")
struct ModuleLayersTests {
    private let tree = SourceTree.shared

    @Test func `every source file belongs to a module in a known layer`() {
        #expect(tree.sources.count > 500)
        for file in tree.sources where file.layer == nil {
            Issue.record("\(file.path) is not in a folder Sources/<Layer>/<Module>")
        }
    }

    @Test func `every import is allowed by the module layering`() {
        var layers: [String: Layer] = [:]
        for file in tree.sources { layers[file.module] = file.layer }
        for file in tree.sources {
            let importer = Module(name: file.module, layer: file.layer)
            for name in file.imports
            where !ModuleLayers.isImportAllowed(
                Module(name: name, layer: layers[name]), in: importer)
            {
                Issue.record("\(file.path): \(file.module) must not import \(name)")
            }
        }
    }

    @Test func `tests do not import Foundation, Dispatch or XCTest unless allowlisted`() {
        let banned: Set<String> = ["Foundation", "FoundationEssentials", "Dispatch", "XCTest"]
        for file in tree.tests {
            for imported in file.imports where banned.contains(imported) {
                let isAllowed = ModuleLayers.testSystem[imported]?.contains(file.module) ?? false
                #expect(isAllowed, "\(file.path) imports \(imported)")
            }
        }
    }

    @Test func `every library module has a documentation page that the architecture page links to`()
        throws
    {
        let architecture = try #require(tree.text("docs/ARCHITECTURE.md"))
        for module in ModuleStructure.all(in: tree.sources) {
            guard let layer = module.files[0].layer, layer != .executables,
                ![
                    "wire-generator", "WireGeneratorPlugin", "asset-generator",
                    "AssetGeneratorPlugin",
                ].contains(module.name)
            else { continue }
            let page = "Sources/\(layer.rawValue)/\(module.name)/\(module.name).md"
            let (exists, isLinked) = (tree.contains(page), architecture.containsBytes(of: page))
            #expect(exists, "\(page) is missing")
            #expect(isLinked, "docs/ARCHITECTURE.md does not link to \(page)")
            let hasPlaceholder = module.files.contains { $0.name == "Placeholder.swift" }
            #expect(!hasPlaceholder, "\(module.name) needs no placeholder")
        }
    }

    @Test func `the repository has only approved top-level entries`() {
        let known: Set<String> = [
            "Package.swift", "Sources", "Tests", "cluster-configs", "docker", "Makefile", "docs",
            "README.md", "LICENSE", "NOTICE", ".ci", ".swift-format", ".gitignore", ".github",
            ".devcontainer",
        ]
        let found = Set(tree.files.map { $0.folders.first ?? $0.name })
        #expect(found.subtracting(known).isEmpty)
    }

    @Test func `each target depends on every module that it imports, and lists no unused module`()
        throws
    {
        let files = tree.files.filter { $0.isSwift && !$0.module.isEmpty }
        for message in try Manifest.ofPackage().mismatches(with: files) {
            Issue.record("\(message)")
        }
    }

    /// The declaration order in `Package.swift` defines the allowed dependencies between modules of the same layer.
    @Test func `a module depends only on modules that the manifest declares before it`() throws {
        var declared: Set<String> = []
        for target in try Manifest.ofPackage().targets {
            let later = target.dependencies.subtracting(declared).sorted()
            #expect(later.isEmpty, "\(target.name) must not depend on \(later)")
            declared.insert(target.name)
        }
    }
}

@Suite("Module layering checks on synthetic input")
struct ModuleLayersCheckTests {
    /// Returns the module for `Layer/Name`, or the toolchain module for `Name`.
    private func module(_ path: String) -> Module {
        let parts = path.split(separator: "/").map(String.init)
        return Module(name: parts[parts.count - 1], layer: Layer(rawValue: parts[0]))
    }

    @Test(arguments: [
        ("StateMachines/Raft", "Core/Ports"), ("StateMachines/Raft", "Formats/Telemetry"),
        ("StateMachines/Groups", "Formats/Wire"), ("StateMachines/Groups", "Formats/WireMessages"),
        ("StateMachines/Controller", "Formats/PrivateMessages"),
        ("StateMachines/Raft", "IO/LogStorage"), ("StateMachines/Raft", "Synchronization"),
        ("Formats/Wire", "Core/Ports"), ("Formats/Wire", "CZlib"), ("Core/Model", "Formats/Wire"),
        ("IO/LogStorage", "IO/Platform"), ("Server/Broker", "IO/Networking"),
        ("Server/Replicas", "Glibc"), ("Server/Broker", "Client/ClientRuntime"),
        ("Client/ClientRuntime", "IO/Platform"), ("Client/ClientRuntime", "Server/ServerCore"),
        ("Simulation/Simulation", "IO/Platform"), ("Tools/NodeTools", "Server/Broker"),
        ("Tools/ToolKit", "Connect/ConnectFormats"), ("IO/ObjectStore", "Connect/ConnectAPI"),
        ("Connect/ConnectFiles", "Connect/ConnectHTTP"),
        ("Connect/ConnectDatabase", "Connect/ConnectFiles"),
        ("Tools/ToolKit", "Foundation"), ("Executables/martlet", "Simulation/Simulation"),
    ])
    func `an import that breaks the layering is rejected`(importer: String, imported: String) {
        #expect(!ModuleLayers.isImportAllowed(module(imported), in: module(importer)))
    }

    @Test func `a file's path determines its layer and module`() {
        let paths = [
            "Sources/Server/Replicas/Fetching/A.swift", "Tests/Unit/IO/PlatformTests/A.swift",
            "Tests/Unit/TestSupport/Disk/A.swift", "Sources/Unknown/Demo/A.swift",
            "docs/images/a.md",
        ]
        let files = paths.map { SourceTree.File(path: $0, text: "") }
        #expect(files.map(\.layer) == [.server, .io, nil, nil, nil])
        #expect(files.map(\.module) == ["Replicas", "PlatformTests", "TestSupport", "Unknown", ""])
    }

    @Test func `imports are recognized with any modifier, but not in comments or strings`() {
        let lines = [
            "import A", "@_exported public import B", "    private import struct C.Name",
            "@testable import D  // comment", "// import E", "let x = \"import F\"",
        ]
        let file = SourceTree.File(path: "A.swift", text: lines.joined(separator: "\n"))
        #expect(file.imports == ["A", "B", "C", "D"])
    }

    @Test func `missing, unused and undeclared modules in a manifest are reported`() {
        let text = """
            let targets = [
                cModule("A", links: "a"),
                // module("Removed"),
                module(
                    "B", uses: "A",
                    for: .speed).excluding("c"),
                executable("c", uses: "A"),
                tests("BTests"),
            ]
            """
        let files = [
            SourceTree.File(path: "Sources/Core/B/B.swift", text: "import A\nimport Glibc"),
            SourceTree.File(path: "Sources/Executables/c/main.swift", text: "import B"),
            SourceTree.File(path: "Tests/Unit/Core/BTests/T.swift", text: "import A\nimport B"),
            SourceTree.File(path: "Sources/Core/D/D.swift", text: ""),
        ]
        #expect(
            Manifest(SourceTree.File(path: "Package.swift", text: text)).mismatches(with: files)
                == [
                    "Package.swift does not declare D",
                    "c imports B, but does not depend on it in Package.swift",
                    "c does not import A, but Package.swift lists it",
                ])
    }
}
