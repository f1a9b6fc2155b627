import Testing

@Suite("Documentation")
struct DocumentationTests {
    private let tree = SourceTree.shared

    @Test func `every relative link in a Markdown file points to an existing path`() {
        for file in tree.files where file.path.hasSuffix(".md") {
            var isInBlock = false
            for (index, line) in file.lines.enumerated() {
                if line.hasPrefix("```") { isInBlock.toggle() }
                if isInBlock || !line.contains("](") { continue }
                for target in links(in: line) {
                    let path = resolved(target, from: file)
                    let targetExists = tree.contains(path)
                    #expect(
                        targetExists, "\(file.path):\(index + 1): \(target) does not exist")
                }
            }
        }
    }

    @Test func `all required project documents exist`() {
        for path in [
            "README.md", "LICENSE", "docs/ARCHITECTURE.md", "docs/CHANGELOG.md",
            "docs/CONTRIBUTING.md", "docs/configuration.md", "docs/differences-from-kafka.md",
            "docs/features.md", "docs/glossary.md", "docs/testing.md",
        ] {
            let exists = tree.contains(path)
            #expect(exists, "\(path) is missing")
        }
    }

    @Test func `the feature table lists each feature once, with its status and its tests`() throws {
        let page = try #require(tree.files.first { $0.path == "docs/features.md" })
        var ids: Set<String> = []
        for (index, line) in page.lines.enumerated() where line.hasPrefix("| ") {
            let cells = line.split(separator: "|", omittingEmptySubsequences: false)
                .dropFirst().dropLast()
                .map { String($0).trimmedBlanks }
            guard let id = cells.first, id != "id", !id.hasPrefix("--"), id.contains("-") else {
                continue
            }
            let place = "docs/features.md:\(index + 1)"
            guard cells.count == 5 else {
                Issue.record("\(place): \(cells.count) cells, not 5")
                continue
            }
            #expect(ids.insert(id).inserted, "\(place): \(id) is a duplicate")
            #expect(
                ["yes", "part", "no"].contains(cells[2]),
                "\(place): the status must be yes, part or no")
            if cells[2] == "no" {
                #expect(
                    cells[3] == "" && cells[4] == "",
                    "\(place): an unsupported feature must list no version or test")
            } else {
                #expect(
                    !cells[3].isEmpty && !cells[4].isEmpty,
                    "\(place): a supported feature must list its version and tests")
                for name in cells[4].split(separator: ",") {
                    let path = String(name.filter { $0 != "`" && $0 != " " })
                    #expect(
                        tree.files.contains {
                            $0.path.hasPrefix("Tests/") && $0.path.hasSuffix(path)
                        },
                        "\(place): there is no test \(path)")
                }
            }
        }
        #expect(ids.count == 317)
    }

    private func links(in line: Substring) -> [String] {
        line.split(separator: "](").dropFirst().compactMap { rest in
            guard let end = rest.firstIndex(of: ")") else { return nil }
            let target = rest[..<end].split(separator: "#", omittingEmptySubsequences: false)[0]
            let isElsewhere = target.hasPrefix("http:") || target.hasPrefix("https:")
            return target.isEmpty || isElsewhere || target.hasPrefix("mailto:")
                ? nil : String(target)
        }
    }

    private func resolved(_ target: String, from file: SourceTree.File) -> String {
        var parts = target.hasPrefix("/") ? [] : file.folders
        for part in target.split(separator: "/") {
            switch part {
            case ".": continue
            case "..": if !parts.isEmpty { parts.removeLast() }
            default: parts.append(String(part))
            }
        }
        return parts.joined(separator: "/")
    }
}

extension String {
    fileprivate var trimmedBlanks: String {
        let start = drop { $0 == " " }
        return String(String(start.reversed()).drop { $0 == " " }.reversed())
    }
}
