import Testing

/// Code that defines and tests topologies must not need Linux (docs/design/streams.md). These tests check the sources.
/// They do not compile the sources for another system.
@Suite("Portability of the DSL and the test driver")
struct PortabilityTests {
    private let tree = SourceTree.shared
    private let targets: Set<String>
    private let files: [SourceTree.File]

    init() throws {
        let targets = try Manifest.ofPackage()
            .targets(neededBy: ["MartletStreamsDSL", "MartletStreamsTesting"])
        self.targets = targets
        files = tree.files.filter { $0.path.hasPrefix("Sources/") && targets.contains($0.module) }
    }

    @Test func `the portable products need no I/O module and no system library`() {
        #expect(targets.isSuperset(of: ["StreamsDSL", "Serialization", "Bytes"]))
        let layers = Set(files.map(\.layer))
        let cModules = Set(files.filter { $0.layer == .system }.map(\.module))
        #expect(layers == [.system, .core, .formats, .streams])
        #expect(cModules == ["CCRC"])
    }

    @Test func `the portable targets have no linker flags and no build plugins`() throws {
        let manifest = try #require(tree.files.first { $0.path == "Package.swift" })
        for target in targets.sorted() {
            let lines = manifest.lines(with: "odule(\"\(target)\"").map(\.line)
            #expect(lines.count == 1, "\(target) must be declared on one line")
            #expect(!lines.contains { $0.contains("links:") || $0.contains(").") }, "\(target)")
        }
    }

    @Test func `the portable modules import a module of Linux only with a fallback for macOS`() {
        let fallbacks = ["Glibc": "Darwin", "FoundationEssentials": "Foundation"]
        for file in files where file.isSwift {
            for module in file.imports
            where !targets.contains(module) && module != "Synchronization"
                && !fallbacks.values.contains(module)
            {
                let block = file.lines.drop { $0 != "#if canImport(\(module))" }.prefix(4)
                let lastWords = block.dropFirst().map { $0.split(separator: " ").last ?? "" }
                #expect(
                    lastWords.map(String.init) == [module, "#else", fallbacks[module] ?? ""],
                    "\(file.path) imports \(module) unconditionally")
            }
        }
        // This file calls only `inet_pton`. Check that any further use of the C library is POSIX.
        let importers = files.filter { $0.imports.contains("Glibc") }.map(\.name)
        #expect(importers.sorted() == ["String+IPAddress.swift"])
    }

    @Test func `the portable C code includes a header of Linux only in a section for Linux`() {
        let portable = ["pthread.h", "string.h", "stddef.h", "stdint.h", "immintrin.h"]
        for file in files where file.layer == .system {
            for (number, line) in file.lines(with: "#include <")
            where !portable.contains(where: { line.hasSuffix("<\($0)>") }) {
                let directive = file.lines[..<number].last {
                    $0.hasPrefix("#if") || $0.hasPrefix("#el") || $0.hasPrefix("#endif")
                }
                #expect(
                    directive?.hasSuffix("&& defined(__linux__)") == true,
                    "\(file.path):\(number): \(line)")
            }
        }
    }

    @Test func `the development container uses the Swift image of the Dockerfile`() throws {
        let dockerfile = (tree.text("docker/Dockerfile") ?? "").splitIntoLines()
        let argument = try #require(dockerfile.first { $0.hasPrefix("ARG BUILD_IMAGE=") })
        let image = argument.drop { $0 != "=" }.dropFirst()
        let container = tree.text(".devcontainer/devcontainer.json") ?? ""
        #expect(container.containsBytes(of: "\"image\": \"\(image)\""))
    }
}
