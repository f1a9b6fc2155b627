/// The public API of the library products, including the modules that they re-export.
struct PublicAPI {
    static let shared = PublicAPI(SourceTree.shared)

    /// The names of the library products, in the order of `Package.swift`.
    let products: [String]
    /// For each product, its own module followed by the modules that it re-exports.
    let modules: [String: [String]]
    /// The public declarations of each module.
    let declarations: [String: [PublicDeclaration]]

    private init(_ tree: SourceTree) {
        let files = Dictionary(grouping: tree.sources, by: \.module)
        func exposed(by module: String) -> Set<String> {
            let lines = files[module, default: []].flatMap { $0.lines(with: "@_exported ") }
            let names = lines.compactMap { $0.line.split(separator: " ").last.map(String.init) }
            return names.reduce(into: [module]) { $0.formUnion(exposed(by: $1)) }
        }
        let list = (tree.text("Package.swift") ?? "").splitIntoLines()
            .drop { !$0.hasPrefix("let libraryNames") }.dropFirst().prefix { $0 != "]" }
        products = list.flatMap { $0.split { !$0.isLetter } }.map(String.init)
        modules = Dictionary(
            uniqueKeysWithValues: products.map {
                ($0, [$0] + exposed(by: $0).subtracting([$0]).sorted())
            })
        declarations = Dictionary(
            uniqueKeysWithValues: Set(modules.values.joined()).map {
                ($0, PublicDeclaration.all(in: files[$0, default: []]))
            })
    }

    /// Returns the text of a product's listing. A module that several products expose is listed only once: with the
    /// product of the same name, or otherwise with the product that has the fewest modules.
    func listing(of product: String) -> String {
        var lines = ["// The public API of \(product). `make api` generates this file."]
        for module in modules[product, default: []] {
            let sharing = products.filter { modules[$0, default: []].contains(module) }
            let smallest = sharing.min { modules[$0]?.count ?? 0 < modules[$1]?.count ?? 0 }
            let owner = products.contains(module) ? module : smallest ?? product
            lines += ["", "// Module \(module)" + (owner == product ? "" : ": see \(owner).txt")]
            if owner == product { lines += Self.lines(for: declarations[module, default: []]) }
        }
        return lines.joined(separator: "\n") + "\n"
    }

    /// Groups declarations by type and sorts them, so that moving a declaration does not change the listing. Enum cases
    /// keep their order, which determines raw values.
    static func lines(for declarations: [PublicDeclaration]) -> [String] {
        let groups = Dictionary(grouping: declarations) { $0.typeName + $0.constraints }
        return groups.sorted { $0.key < $1.key }.flatMap { title, group -> [String] in
            let cases = group.filter { $0.keyword == "case" }.map(\.signature)
            let types = group.filter(\.isTypeOrExtension).map(\.signature).sorted()
            let members = group.filter { $0.keyword != "case" && !$0.isTypeOrExtension }
            let all: [String] = types + cases + members.map(\.signature).sorted()
            return ["", title.isEmpty ? "(top level)" : title] + all.map { "    " + $0 }
        }
    }
}

extension PublicDeclaration {
    /// The standard library's protocol requirements, whose implementations inherit the requirement's documentation.
    private static let inheritingSignatures = [
        "var description: String", "let description: String", "static func == ", "static func < ",
        "func hash(into ", "func makeAsyncIterator(", "func makeIterator(",
    ]

    fileprivate var isTypeOrExtension: Bool {
        ["struct", "class", "enum", "protocol", "actor", "extension"].contains(keyword)
    }

    /// True if the declaration needs a docstring and has none.
    var lacksDocstring: Bool {
        docstring.isEmpty && keyword != "extension"
            && !Self.inheritingSignatures.contains(where: signature.hasPrefix)
    }

    /// True if the declaration throws and its docstring has no `- Throws:` field.
    var lacksThrowsField: Bool { isThrowing && !docstring.containsBytes(of: "- Throws: ") }
}
