import Testing

@Suite("Documentation")
struct DocumentationTests {
    private let tree = SourceTree.shared

    /// The statuses in `docs/features.md`, in the order of the summary's columns.
    private let featureStatuses = [
        "implemented and tested", "implemented, not tested", "partial", "not implemented",
        "does not apply",
    ]

    @Test func `every relative link in a Markdown file points to an existing path`() {
        for file in tree.files where file.path.hasSuffix(".md") {
            var isInBlock = false
            for (index, line) in file.lines.enumerated() {
                if line.hasPrefix("```") { isInBlock.toggle() }
                if isInBlock || !line.containsBytes(of: "](") { continue }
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

    @Test func `the tools, the clients, the Helm chart and the changelog state the same version`()
        throws
    {
        let chart = try #require(tree.text("docker/helm/martlet/Chart.yaml"))
        let chartLines = chart.split(separator: "\n")
        let line = try #require(chartLines.first { $0.hasPrefix("appVersion: ") })
        let version = line.dropFirst("appVersion: ".count)
        #expect(chartLines.contains("version: \(version)"))
        for path in [
            "Sources/Tools/ToolKit/CommandLine/ProductVersion.swift",
            "Sources/Client/ClientCore/Network/ApiVersionsExchange.swift",
            "Sources/Server/ServerCore/Peers/PeerAPIVersions.swift", "docs/CHANGELOG.md",
        ] {
            let file = try #require(tree.files.first { $0.path == path })
            #expect(!file.lines(with: String(version)).isEmpty, "\(path) lacks version \(version)")
        }
    }

    @Test func `the index of the decision records links to every record`() throws {
        let index = try #require(tree.files.first { $0.path == "docs/decisions/README.md" })
        let linked = Set(index.lines.flatMap(links).map { resolved($0, from: index) })
        let unlisted = tree.files.map(\.path).filter {
            $0.hasPrefix("docs/decisions/0") && !linked.contains($0)
        }
        #expect(unlisted == [], "add these records to docs/decisions/README.md")
    }

    @Test func `the feature table lists each feature once, with its status and its tests`() throws {
        var ids: Set<String> = []
        for row in try featurePageRows() where isFeatureID(row[0]) {
            let place = "docs/features.md, \(row[0])"
            guard row.count == 5 else {
                Issue.record("\(place): the row has \(row.count) cells instead of 5")
                continue
            }
            let (status, note, tests) = (row[2], row[3], row[4])
            let isFirst = ids.insert(row[0]).inserted
            #expect(isFirst, "\(place): the ID is a duplicate")
            #expect(featureStatuses.contains(status), "\(place): the status is unknown")
            if status != "implemented and tested" && status != "not implemented" {
                #expect(!note.isEmpty, "\(place): this status requires a note")
            }
            if status == "implemented and tested" {
                #expect(!tests.isEmpty, "\(place): this status requires a test")
            } else if status != "partial" {
                #expect(tests.isEmpty, "\(place): this status cannot list tests")
            }
            for name in tests.split(separator: ",") {
                let path = String(name.filter { $0 != "`" && $0 != " " })
                let exists = tree.files.contains {
                    $0.path.hasPrefix("Tests/") && $0.path.hasSuffix(path)
                }
                #expect(exists, "\(place): the test \(path) does not exist")
            }
        }
        #expect(ids.count == 325)
    }

    @Test func `the feature summary has the correct counts for each area`() throws {
        let rows = try featurePageRows()
        let features = rows.filter { isFeatureID($0[0]) && $0.count == 5 }
        let areas = Set(features.map { String($0[0].prefix(2)) })
        for area in areas.sorted() + ["All"] {
            let members = features.filter { area == "All" || $0[0].hasPrefix(area) }
            let actual: [String] = featureStatuses.map { status in
                let matching = members.filter { $0[2] == status }
                return String(matching.count)
            }
            let summary: [String] = rows.first { $0[0] == area } ?? []
            let listed = Array(summary.dropFirst(2))
            #expect(listed == actual, "docs/features.md: the summary of \(area) is out of date")
        }
    }

    /// Returns the cells of each table row in `docs/features.md`. Every row has at least one cell.
    private func featurePageRows() throws -> [[String]] {
        let page = try #require(tree.files.first { $0.path == "docs/features.md" })
        var rows: [[String]] = []
        for line in page.lines where line.hasPrefix("| ") {
            let cells = line.split(separator: "|", omittingEmptySubsequences: false)
                .dropFirst().dropLast()
                .map { String($0).trimmedBlanks }
            if !cells.isEmpty { rows.append(cells) }
        }
        return rows
    }

    /// Returns true for an ID such as `CL-12`.
    private func isFeatureID(_ text: String) -> Bool {
        text.dropFirst(2).hasPrefix("-") && Int(text.dropFirst(3)) != nil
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
