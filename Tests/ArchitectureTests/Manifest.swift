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

    /// Returns a message for each import in `files` that does not follow from the dependencies of its target, and for
    /// each listed dependency that its target does not import.
    func mismatches(with files: [SourceTree.File]) -> [String] {
        let direct = Dictionary(uniqueKeysWithValues: targets.map { ($0.name, $0.dependencies) })
        let names = Set(direct.keys)
        let filesByModule = Dictionary(grouping: files, by: \.module)
        var messages = Set(filesByModule.keys).subtracting(names).sorted()
            .map { "Package.swift does not declare \($0)" }
        for target in targets {
            var reachable: Set<String> = []
            var pending =
                target.dependencies + names.filter { $0 + "Tests" == target.name }.sorted()
            while let next = pending.popLast() {
                if reachable.insert(next).inserted { pending += direct[next] ?? [] }
            }
            let imported = names.intersection(filesByModule[target.name]?.flatMap(\.imports) ?? [])
            messages += imported.subtracting(reachable).sorted()
                .map { "\(target.name) imports \($0), but does not depend on it in Package.swift" }
            messages += target.dependencies.subtracting(imported).sorted()
                .map { "\(target.name) does not import \($0), but Package.swift lists it" }
        }
        return messages
    }
}
