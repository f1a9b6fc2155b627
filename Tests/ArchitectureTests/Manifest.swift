import Testing

/// The targets that `Package.swift` declares, parsed from its text.
struct Manifest {
    struct Target: Equatable {
        let name: String
        /// The dependencies that the declaration lists.
        let dependencies: Set<String>
    }

    /// The targets in the order of their declarations.
    let targets: [Target]

    /// The functions of `Package.swift` that declare a target.
    private static let declarationFunctions = [
        "module", "executable", "tests", "fixtures", "plugin", "cModule", "systemLibrary",
    ]

    init(_ file: SourceTree.File) {
        var text = file.lines.map { $0.filter { $0 != " " } }.filter { !$0.hasPrefix("//") }
            .joined()
        for function in Self.declarationFunctions { text.replace("\(function)(\"", with: "\n") }
        targets = text.split(separator: "\n").dropFirst().map { declaration in
            let arguments = declaration.prefix { $0 != ")" }
            // The list ends at the next argument label, which is the only element without quotation marks.
            let list = arguments.firstRange(of: "uses:").map { label in
                arguments[label.upperBound...].split(separator: ",").prefix { $0.first == "\"" }
            }
            return Target(
                name: String(arguments.prefix { $0 != "\"" }),
                dependencies: Set((list ?? []).map { String($0.dropFirst().dropLast()) }))
        }
    }

    /// Returns the manifest of this package.
    static func ofPackage() throws -> Manifest {
        Manifest(try #require(SourceTree.shared.files.first { $0.path == "Package.swift" }))
    }

    /// Returns the targets that `roots` depend on directly or indirectly, including `roots` themselves.
    func targets(neededBy roots: Set<String>) -> Set<String> {
        var (reached, pending) = (Set<String>(), Array(roots))
        while let next = pending.popLast() {
            guard reached.insert(next).inserted else { continue }
            pending += targets.first { $0.name == next }?.dependencies ?? []
        }
        return reached
    }

    /// Returns a message for each import in `files` that does not follow from the dependencies of its target, and for
    /// each listed dependency that its target does not import.
    func mismatches(with files: [SourceTree.File]) -> [String] {
        let names = Set(targets.map(\.name))
        let filesByModule = Dictionary(grouping: files, by: \.module)
        var messages = Set(filesByModule.keys).subtracting(names).sorted()
            .map { "Package.swift does not declare \($0)" }
        for target in targets {
            let reachable = targets(
                neededBy: target.dependencies.union(names.filter { $0 + "Tests" == target.name }))
            let imported = names.intersection(filesByModule[target.name]?.flatMap(\.imports) ?? [])
            messages += imported.subtracting(reachable).sorted()
                .map { "\(target.name) imports \($0), but does not depend on it in Package.swift" }
            messages += target.dependencies.subtracting(imported).sorted()
                .map { "\(target.name) does not import \($0), but Package.swift lists it" }
        }
        return messages
    }
}
