import Testing

@Suite("Module structure")
struct ModuleStructureTests {
    private let modules = ModuleStructure.all(in: SourceTree.shared.sources)

    @Test func `the folders of a module form no dependency cycle`() {
        for message in modules.compactMap(\.folderCycle) { Issue.record("\(message)") }
    }
}

@Suite("Module structure checks on synthetic input")
struct ModuleStructureCheckTests {
    /// Returns a module with the given paths and file contents.
    private func module(_ texts: KeyValuePairs<String, String>) -> ModuleStructure {
        let files = texts.map {
            SourceTree.File(path: "Sources/Core/Demo/\($0.key)", text: $0.value)
        }
        return ModuleStructure(name: "Demo", files: files)
    }

    @Test func `a folder dependency cycle is reported with the folders and types involved`() {
        let demo = module([
            "Node.swift": "public final class Node { let log: Log }",
            "Log/Log.swift": "struct Log { let segment: Segment; let index: Index }",
            "Disk/Files/Segment.swift":
                "enum Segment {}\nprotocol Index { var node: Node { get } }",
        ])
        #expect(
            demo.folderCycle == """
                The folders of Demo form a cycle: (root) -> Log -> Disk -> (root). (root) uses Log from Log. \
                Log uses Index, Segment from Disk. Disk uses Node from (root).
                """)
    }

    @Test func `two folders that share a dependency form no cycle`() {
        let demo = module([
            "A/A.swift": "struct A { let b: B; let c: C }",
            "B/B.swift": "struct B { let c: C }",
            "C/C.swift": "struct C { let other: Other }",
            "C/Other.swift": "struct Other { let c: [C] }",
        ])
        #expect(demo.folderCycle == nil)
    }

    @Test(arguments: [
        "// A", "let x = \"A\"", "let x = \"\\\" A\"", "let x = \"\\(f(1)) A\"", "let x = Other.A",
        "let x = \"\"\"\n    \" A\n    \"\"\"", "let x = #\"\" A \\(A)\"#", "let x = AB + bA",
        "struct B {\n    enum A {}\n    let a: A\n}",
    ])
    func `the dependency scanner ignores type names in comments, strings, members and local types`(
        text: String
    ) {
        #expect(!TypeNames(text).used.contains("A"))
    }

    @Test(arguments: [
        "extension A {}", "let x = \"\\(A.name)\"", "let x = \"//\" + A.name", "// B\nlet x: A",
        "let x = \"\" + A.name", "let x = #\"\\\"# + A.name", "let x = \"\\(f(\"(\"))\" + A.name",
    ])
    func `the dependency scanner finds type references in code and string interpolations`(
        text: String
    ) {
        #expect(TypeNames(text).used.contains("A"))
    }

    @Test func `the dependency scanner treats only non-private top-level types as exported`() {
        let text = "private struct A {}\npackage final class B {\n    enum C {}\n}\ntypealias D = B"
        #expect(TypeNames(text).exported == ["B", "D"])
    }
}
