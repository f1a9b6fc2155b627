/// The check of the dependencies between the folders of a module (docs/design/build-and-tests.md).
struct ModuleStructure {
    let name: String
    /// The module's hand-written Swift files. Generated code exists only in the build directory.
    let files: [SourceTree.File]

    /// Groups `files` by module, sorted by name.
    static func all(in files: [SourceTree.File]) -> [ModuleStructure] {
        Dictionary(grouping: files, by: \.module).sorted { $0.key < $1.key }
            .map { ModuleStructure(name: $0.key, files: $0.value) }
    }

    /// An error message that describes a shortest dependency cycle between the module's folders and the types that
    /// cause it. Nil if there is no cycle.
    ///
    /// A folder depends on another if it uses a top-level type that the other declares. Nested folders belong to their
    /// top-level folder, and the files in the module's root count as one folder.
    var folderCycle: String? {
        let graph = folderDependencies()
        let cycles = graph.keys.sorted().compactMap { Self.shortestCycle(through: $0, in: graph) }
        guard let cycle = cycles.min(by: { $0.count < $1.count }) else { return nil }
        let edges = zip(cycle, cycle.dropFirst()).map { from, to in
            let types = graph[from]?[to]?.sorted() ?? []
            return "\(from) uses \(types.joined(separator: ", ")) from \(to)."
        }
        return "The folders of \(name) form a cycle: \(cycle.joined(separator: " -> ")). "
            + edges.joined(separator: " ")
    }

    /// The types that one folder (the first key) uses from another (the second key).
    private typealias Graph = [String: [String: Set<String>]]

    private func folderDependencies() -> Graph {
        // The first three folders of a path are `Sources`, the layer and the module.
        let folders = files.map { $0.folders.dropFirst(3).first ?? "(root)" }
        guard Set(folders).count > 1 else { return [:] }
        let scans = zip(folders, files.map { TypeNames($0.text) })
        var owners: [String: String] = [:]
        for (folder, names) in scans {
            for type in names.exported { owners[type] = folder }
        }
        var graph: Graph = [:]
        for (folder, names) in scans {
            for type in names.used {
                guard let owner = owners[type], owner != folder else { continue }
                graph[folder, default: [:]][owner, default: []].insert(type)
            }
        }
        return graph
    }

    /// Returns a shortest path from `start` back to `start`, found by a breadth-first search.
    private static func shortestCycle(through start: String, in graph: Graph) -> [String]? {
        var queue = [(folder: start, path: [start])]
        var visited: Set<String> = []
        while !queue.isEmpty {
            let (folder, path) = queue.removeFirst()
            for next in graph[folder]?.keys.sorted() ?? [] where visited.insert(next).inserted {
                if next == start { return path + [next] }
                queue.append((next, path + [next]))
            }
        }
        return nil
    }
}
