import Testing

/// A check that no lock holds a closure as its direct value.
///
/// Swift converts a closure between its generic and its concrete representation on every `withLock`, and stores the
/// converted closure again. Each access can add two reabstraction thunks, until a call overflows the stack. The same
/// happens to a closure in an optional or in a tuple. A closure in a struct or in a collection is not converted.
@Suite("Closures in locks")
struct LockedClosureTests {
    private static let lockTypes = ["Mutex", "ConditionMonitor"]

    @Test func `no lock holds a closure as its direct value`() {
        let sources = SourceTree.shared.sources
        let aliases = Set(sources.flatMap { Self.functionAliases(in: $0) })
        #expect(aliases.contains("FailureObserver"))
        for file in sources {
            for line in Self.locksWithClosures(in: file, aliases: aliases) {
                Issue.record("\(file.path):\(line): store the closure in a struct inside the lock")
            }
        }
    }

    @Test(arguments: [
        ("let a: Mutex<() -> Void>", [1]), ("let a = Mutex<(@Sendable () -> Void)?>(nil)", [1]),
        ("let a = Mutex<\n(count: Int, run: () -> Void)\n>(b)", [1]), ("let a = Mutex({})", [1]),
        ("let a: ConditionMonitor<() -> Void>", [1]),
        ("typealias Run =\n(\nInt\n)\n-> Void\nlet a: Mutex<Owner.Run?>", [6]),
        ("typealias Run<Value> = (Value) -> Void\nlet a: Mutex<Run<Int>>", [2]),
        ("typealias Run = () -> Void\nlet a: Mutex<[Run]>", []),
        ("typealias Count = Int\nfunc run() -> Int\nlet a: Mutex<Count>", []),
        ("let a: Mutex<Box<() -> Void>>", []), ("func run(a: Mutex<Int>) -> Int", []),
        ("// Mutex<() -> Void>", []),
    ])
    func `the lock scanner finds only closures that are direct values`(code: String, lines: [Int]) {
        let file = SourceTree.File(path: "Example.swift", text: code)
        let aliases = Set(Self.functionAliases(in: file))
        #expect(Self.locksWithClosures(in: file, aliases: aliases) == lines)
    }

    /// Returns the numbers of the lines that declare a lock whose direct value is a closure.
    private static func locksWithClosures(in file: SourceTree.File, aliases: Set<String>) -> [Int] {
        lockTypes.flatMap { lock in
            file.lines(with: lock).map(\.number).filter { number in
                let line = file.lines[number - 1].code
                if line.containsBytes(of: lock + "({") { return true }
                guard line.containsBytes(of: lock + "<") else { return false }
                let type = directType(after: lock + "<", in: file, line: number)
                let names = type.split { !$0.isLetter && !$0.isNumber }
                return type.contains(arrow) || names.contains { aliases.contains(String($0)) }
            }
        }
    }

    /// Returns the names of the file's type aliases that stand for a function, or for a tuple with a function.
    private static func functionAliases(in file: SourceTree.File) -> [String] {
        file.lines(with: "typealias ").compactMap { number, line in
            let words = line.code.split { !$0.isLetter && !$0.isNumber }
            guard let name = words.drop(while: { $0 != "typealias" }).dropFirst().first,
                directType(after: " =", in: file, line: number).contains(arrow)
            else { return nil }
            return String(name)
        }
    }

    /// The replacement for `->`, whose second character would otherwise close a list of generic arguments.
    private static let arrow: Character = "→"

    /// Returns the type that follows `prefix`, without the element types of collections and without generic arguments.
    private static func directType(after prefix: String, in file: SourceTree.File, line: Int)
        -> String
    {
        let typeLinesMax = 8
        let code = file.lines[(line - 1)...].prefix(typeLinesMax)
            .map { String($0.code.drop(while: \.isWhitespace)) }.joined(separator: "\n")
            .replacing("\n->", with: "->").replacing("->", with: String(arrow))
        guard let start = code.firstRange(of: prefix)?.upperBound else { return "" }
        var type = ""
        var openBrackets: [Character] = []
        for character in code[start...].drop(while: \.isWhitespace) {
            if openBrackets.isEmpty, character == ">" || character == "\n" { break }
            if "([<".contains(character) { openBrackets.append(character) }
            if openBrackets.allSatisfy({ $0 == "(" }) { type.append(character) }
            if ")]>".contains(character) { _ = openBrackets.popLast() }
        }
        return type
    }
}
