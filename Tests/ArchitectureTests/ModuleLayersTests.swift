import Testing

@Suite("Module layering")
struct ModuleLayersTests {
    private let tree = SourceTree.shared

    @Test func `every import is allowed by the module layering`() {
        for file in tree.sources {
            guard let allowed = ModuleLayers.allowedImports[file.module] else {
                Issue.record("\(file.path): \(file.module) is not listed in ModuleLayers")
                continue
            }
            for imported in imports(of: file) {
                let isAllowed =
                    allowed.contains(imported)
                    || ModuleLayers.system[imported]?.contains(file.module) ?? false
                #expect(isAllowed, "\(file.path): \(file.module) must not import \(imported)")
            }
        }
    }

    @Test func `tests do not import Foundation, Dispatch or XCTest unless allowlisted`() {
        for file in tree.tests {
            for imported in imports(of: file) {
                let isBanned = ["Foundation", "FoundationEssentials", "Dispatch", "XCTest"]
                    .contains(imported)
                let isAllowed = ModuleLayers.testSystem[imported]?.contains(file.module) ?? false
                #expect(!isBanned || isAllowed, "\(file.path) imports \(imported)")
            }
        }
    }

    @Test func `every library module has a documentation page`() {
        for (module, files) in Dictionary(grouping: tree.sources, by: \.module) {
            guard files.contains(where: { $0.name != "Placeholder.swift" }),
                ModuleLayers.allowedImports[module] != nil,
                !["martlet", "simulate", "wire-generator"].contains(module),
                module != "WireGeneratorPlugin"
            else { continue }
            let hasPage = tree.contains("Sources/\(module)/\(module).md")
            #expect(hasPage, "\(module).md is missing")
            let hasPlaceholder = files.contains { $0.name == "Placeholder.swift" }
            #expect(!hasPlaceholder, "\(module) needs no placeholder")
        }
    }

    @Test func `the repository has only approved top-level entries`() {
        let known: Set<String> = [
            "Package.swift", "Sources", "Tests", "cluster-configs", "docker", "Makefile", "docs",
            "README.md", "LICENSE", "NOTICE", ".ci", ".swift-format", ".gitignore", ".github",
        ]
        let found = Set(
            tree.files.compactMap { $0.path.split(separator: "/").first.map(String.init) })
        #expect(found.subtracting(known).isEmpty)
    }

    @Test func `dependencies in Package.swift follow the module layering`() throws {
        let manifest = try #require(tree.files.first { $0.path == "Package.swift" })
        let modules = declaredModules(in: manifest)
        #expect(modules.count > 15, "the manifest must declare every module")
        for (module, used) in modules {
            guard let allowed = ModuleLayers.allowedImports[module] else {
                Issue.record("\(module) is not listed in ModuleLayers")
                continue
            }
            let extra = used.subtracting(allowed)
            #expect(extra.isEmpty, "\(module) must not depend on \(extra.sorted())")
        }
    }

    private func imports(of file: SourceTree.File) -> [String] {
        file.lines.compactMap { line in
            let words = line.code.split(separator: " ")
            guard let index = words.firstIndex(of: "import"), index <= 2, index + 1 < words.count,
                words[..<index].allSatisfy({ isImportModifier($0) })
            else { return nil }
            let kinds: Set<Substring> = [
                "struct", "class", "enum", "func", "protocol", "typealias",
            ]
            let name = kinds.contains(words[index + 1]) ? words.last : words[index + 1]
            return name?.split(separator: ".").first.map(String.init)
        }
    }

    private func isImportModifier(_ word: Substring) -> Bool {
        [
            "public", "package", "internal", "fileprivate", "private", "@testable",
            "@preconcurrency",
        ].contains(word)
    }

    /// Returns the modules and their dependencies from the manifest's `room("Name", ["A", "B"]…)` calls.
    private func declaredModules(in manifest: SourceTree.File) -> [(String, Set<String>)] {
        let text = manifest.lines.joined(separator: " ")
        return text.split(separator: " room(").dropFirst().compactMap { piece in
            let quoted = piece.split(separator: "\"", omittingEmptySubsequences: false)
            guard quoted.count > 1, let open = piece.firstIndex(of: "[") else {
                return nil
            }
            // `room("WireSchema")` has no dependency list, so the next bracket belongs to another declaration.
            let head = piece[..<open]
            guard !head.contains(")"), let close = piece.firstIndex(of: "]") else { return nil }
            let isSecondArgument = head.trimmingSuffix(while: { $0 == " " }).hasSuffix(",")
            guard isSecondArgument else { return nil }
            let list = piece[open..<close].split(separator: "\"").enumerated()
                .filter { $0.offset % 2 == 1 }.map { String($0.element) }
            return (String(quoted[1]), Set(list))
        }
    }
}

extension Substring {
    fileprivate func trimmingSuffix(while isTrimmed: (Character) -> Bool) -> Substring {
        var rest = self
        while let last = rest.last, isTrimmed(last) { rest.removeLast() }
        return rest
    }
}
