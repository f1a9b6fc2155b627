import Testing

@Suite("Size limits")
struct SizeTests {
    private let tree = SourceTree.shared
    private static let fileMax = 500
    /// The limit for `Package.swift`. SwiftPM needs a single manifest file, which grows with every target.
    private static let manifestMax = 600
    private static let functionMax = 70
    private static let columnsMax = 120

    /// Files that are exempt from the length limit because they are lookup tables. Each states that in its header.
    private static let tables: Set<String> = [
        "Sources/Core/Model/ErrorCode.swift"
    ]

    @Test func `no Swift file exceeds 500 lines, except that the manifest may have 600`() {
        for file in tree.swift where !Self.tables.contains(file.path) {
            let limit = file.path == "Package.swift" ? Self.manifestMax : Self.fileMax
            #expect(file.lines.count <= limit + 1, "\(file.path) has \(file.lines.count) lines")
        }
    }

    @Test func `no function exceeds 70 lines`() {
        for file in tree.swift {
            for (name, line, count) in functions(of: file) {
                #expect(
                    count <= Self.functionMax, "\(file.path):\(line): \(name) has \(count) lines")
            }
        }
    }

    /// The formatter limits code to 100 columns, but it does not wrap comments, long strings or names.
    @Test func `no line exceeds 120 columns`() {
        for file in tree.swift {
            for (index, line) in file.lines.enumerated()
            where line.utf8.count > Self.columnsMax && line.count > Self.columnsMax
                && !line.containsBytes(of: "func `")
            {
                Issue.record("\(file.path):\(index + 1): \(line.count) columns")
            }
        }
    }

    /// Returns each function and initializer with its length. It relies on the formatter's consistent indentation.
    private func functions(of file: SourceTree.File) -> [(name: String, line: Int, count: Int)] {
        var found: [(String, Int, Int)] = []
        let candidates = ["func ", "init"].flatMap { file.text.indicesOfLines(containing: $0) }
        for index in Set(candidates).sorted() {
            let line = file.lines[index]
            let trimmed = line.drop { $0 == " " }
            guard isFunction(trimmed) else { continue }
            let indent = line.count - trimmed.count
            if trimmed.hasSuffix("}") { continue }
            let closing = String(repeating: " ", count: indent) + "}"
            let bodyIndent = String(repeating: " ", count: indent + 1)
            for end in (index + 1)..<max(file.lines.count, index + 1) {
                let other = file.lines[end]
                if other == closing {
                    found.append((String(trimmed.prefix(60)), index + 1, end - index + 1))
                    break
                }
                if other.hasPrefix(bodyIndent) { continue }
                // A protocol requirement has no body.
                let isShallow = !other.isEmpty && other.prefix { $0 == " " }.count < indent
                let isNext = isFunction(other.drop { $0 == " " })
                if isShallow || (isNext && other.prefix { $0 == " " }.count == indent) { break }
            }
        }
        return found
    }

    private func isFunction(_ line: Substring) -> Bool {
        let modifiers: Set<Substring> = [
            "public", "package", "internal", "fileprivate", "private", "static", "mutating",
            "consuming",
            "borrowing", "override", "final", "nonisolated", "@inlinable", "@usableFromInline",
            "@discardableResult", "@Test", "convenience", "required", "@inline(__always)", "prefix",
        ]
        guard let word = line.split(separator: " ").first(where: { !modifiers.contains($0) }) else {
            return false
        }
        return word == "func" || word.hasPrefix("init(") || word.hasPrefix("init?(")
            || word == "deinit"
    }
}
