import Glibc

/// The repository's files for the architecture tests, read once and sorted by path.
struct SourceTree: Sendable {
    struct File: Sendable {
        /// The path relative to the repository root, such as `Sources/StateMachines/Raft/Raft.swift`.
        let path: String
        let text: String
        let lines: [Substring]
        let name: String
        let folders: [String]
        /// The layer of a file in `Sources/<Layer>/<Module>` or `Tests/Unit/<Layer>/<Module>`.
        let layer: Layer?
        /// The folder below the layer, or the folder below `Sources`, `Tests`, `Tests/Unit` or `Tests/Programs` if
        /// there is no layer. For a Streams example, it is the example's folder. It is empty for files elsewhere.
        let module: String

        init(path: String, text: String) {
            self.path = path
            self.text = text
            lines = text.splitIntoLines()
            var parts = path.split(separator: "/").map(String.init)
            name = parts.last ?? path
            folders = parts.dropLast()
            if path.hasPrefix("Tests/Unit/") || path.hasPrefix("Tests/Programs/") {
                parts.remove(at: 1)
            }
            let isInTarget = parts.count > 2 && (parts[0] == "Sources" || parts[0] == "Tests")
            layer = isInTarget && parts.count > 3 ? Layer(rawValue: parts[1]) : nil
            let isExample =
                parts.count > 4
                && ["docs/examples/streams/", "docs/examples/connect-worker/"].contains(
                    where: path.hasPrefix)
            module = isInTarget ? parts[layer == nil ? 1 : 2] : isExample ? parts[3] : ""
        }

        var isSwift: Bool { path.hasSuffix(".swift") }
        var isTest: Bool { path.hasPrefix("Tests/") }

        /// Returns true if `parts` contains the file's module, or its folder in the form `Module/Folder`.
        func belongs(to parts: Set<String>) -> Bool {
            parts.contains(module)
                || parts.contains(folders.dropFirst(2).prefix(2).joined(separator: "/"))
        }

        /// Returns the lines that contain `word`, numbered from 1.
        func lines(with word: String) -> [(number: Int, line: Substring)] {
            text.indicesOfLines(containing: word).map { ($0 + 1, lines[$0]) }
        }

        /// The names of the imported modules.
        var imports: [String] {
            lines(with: "import ").compactMap { _, line in
                let words = line.code.split(separator: " ")
                    .drop { $0.hasPrefix("@") || Self.accessLevels.contains($0) }
                guard words.first == "import" else { return nil }
                return words.last?.split(separator: ".").first.map(String.init)
            }
        }

        private static let accessLevels: Set<Substring> = [
            "public", "package", "internal", "fileprivate", "private",
        ]
    }

    static let shared = SourceTree()

    /// The absolute path of the repository root.
    let top: String
    let files: [File]
    /// All Swift files except the architecture tests, which must contain the banned patterns that they search for.
    let swift: [File]
    let sources: [File]
    let tests: [File]

    private init() {
        top = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")
        var files: [File] = []
        Self.walk(top, "", into: &files)
        self.files = files.sorted { $0.path < $1.path }
        swift = self.files.filter { $0.isSwift && $0.module != "ArchitectureTests" }
        sources = swift.filter { $0.path.hasPrefix("Sources/") }
        tests = swift.filter(\.isTest)
    }

    func contains(_ path: String) -> Bool {
        var status = stat()
        return unsafe stat("\(top)/\(path)", &status) == 0
    }

    func text(_ path: String) -> String? { Self.read("\(top)/\(path)") }

    /// Writes a generated documentation page to `path`.
    func write(_ path: String, _ text: String) -> Bool {
        guard let file = unsafe fopen("\(top)/\(path)", "w") else { return false }
        let bytes = Array(text.utf8)
        let written = unsafe fwrite(bytes, 1, bytes.count, file)
        return unsafe fclose(file) == 0 && written == bytes.count
    }

    /// Whether tests should rewrite the generated pages instead of comparing them.
    static var isRegenerating: Bool { unsafe getenv("MARTLET_REGENERATE") != nil }

    private static let readSuffixes = [
        ".swift", ".md", ".py", ".sh", ".properties", ".yml", ".schema", ".c", ".h", ".mutant",
    ]
    private static let readNames: Set<String> = ["Makefile", "run", "LICENSE", "NOTICE"]

    private static func walk(_ top: String, _ path: String, into files: inout [File]) {
        for name in entries(of: path.isEmpty ? top : "\(top)/\(path)") {
            let isSkipped =
                name.hasPrefix(".build") || [".git", ".venv", "martlet-data"].contains(name)
            if isSkipped || name == "__pycache__" { continue }
            let inner = path.isEmpty ? name : "\(path)/\(name)"
            if readNames.contains(name) || readSuffixes.contains(where: name.hasSuffix) {
                if let text = read("\(top)/\(inner)") {
                    files.append(File(path: inner, text: text))
                    continue
                }
            }
            walk(top, inner, into: &files)
        }
    }

    /// Returns the entry names of a directory, or an empty array if the path is not a directory.
    private static func entries(of directory: String) -> [String] {
        guard let handle = unsafe opendir(directory) else { return [] }
        defer { unsafe _ = closedir(handle) }
        var names: [String] = []
        while let entry = unsafe readdir(handle) {
            let name = unsafe withUnsafePointer(to: &entry.pointee.d_name) { pointer in
                unsafe pointer.withMemoryRebound(to: CChar.self, capacity: 256) {
                    unsafe String(cString: $0)
                }
            }
            if name != ".", name != ".." { names.append(name) }
        }
        return names
    }

    private static func read(_ path: String) -> String? {
        guard let file = unsafe fopen(path, "r") else { return nil }
        defer { unsafe _ = fclose(file) }
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 1 << 16)
        while true {
            let count = unsafe fread(&chunk, 1, chunk.count, file)
            guard count > 0 else { break }
            bytes += chunk[..<count]
        }
        return unsafe ferror(file) == 0 ? String(decoding: bytes, as: UTF8.self) : nil
    }
}

extension Substring {
    /// The line without its comment and without the contents of string literals.
    var code: String {
        guard containsBytes(of: "/") || containsBytes(of: "\"") else { return String(self) }
        var result = ""
        var isInString = false
        var previous: Character = " "
        for character in self {
            if character == "\"", previous != "\\" {
                isInString.toggle()
            } else if character == "/", previous == "/", !isInString {
                result.removeLast()
                break
            }
            if !isInString { result.append(character) }
            previous = character
        }
        return result
    }
}
