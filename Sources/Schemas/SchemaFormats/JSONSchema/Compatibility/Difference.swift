internal import Model

/// A way in which a reader's subschema accepts less than a writer's.
struct Difference {
    /// The position of a value inside its parent.
    enum Step {
        case property(Identifier)
        case item(Int)
    }

    /// The name that Confluent's registry uses.
    let kind: String
    let writer: Facet
    let reader: Facet
    /// The keyword's path below the subschema, such as `maxLength`.
    let keyword: String?
    /// The predicate of a sentence about the value.
    let problem: String
    let fix: String
    /// A warning concerns a keyword that the registry's rules ignore. It is reported only if it has an example.
    var severity = Incompatibility.Severity.error
    /// The steps from the value up to the compared instance, each with the writer's schema of the parent.
    var reversedPath: [(parent: NodeID, step: Step)] = []

    /// The subject of a sentence about the value.
    var subject: String {
        let path = reversedPath.reversed().map { _, step in
            switch step {
            case .property(let name): ".\(name.text.prefix(80))"
            case .item(let index): "[\(index)]"
            }
        }.joined()
        return path.isEmpty ? "The record" : "The field \(path.drop { $0 == "." })"
    }
}

/// The differences between two facets.
struct Differences {
    static let countMax = 20

    let writer: Facet
    let reader: Facet
    private(set) var errors: [Difference] = []
    private(set) var warnings: [Difference] = []

    init(writer: Facet, reader: Facet) { (self.writer, self.reader) = (writer, reader) }

    var isCompatible: Bool { errors.isEmpty }

    /// An estimate of the memory in bytes that the differences occupy.
    var size: Int {
        (errors + warnings).reduce(0) {
            $0 + MemoryLayout<Difference>.stride + $1.problem.utf8.count + 32
                * $1.reversedPath.count
        }
    }

    mutating func add(
        _ kind: String, at keyword: String? = nil, _ problem: String, fix: String,
        severity: Incompatibility.Severity = .error
    ) {
        add(
            Difference(
                kind: kind, writer: writer, reader: reader, keyword: keyword, problem: problem,
                fix: fix, severity: severity))
    }

    /// Adds the differences of a subschema, which applies at `step` or else to the same value.
    mutating func add(_ nested: Differences, at step: Difference.Step? = nil) {
        for var difference in nested.errors + nested.warnings {
            if let step { difference.reversedPath.append((writer.node, step)) }
            add(difference)
        }
    }

    private mutating func add(_ difference: Difference) {
        if difference.severity == .error, errors.count < Self.countMax { errors.append(difference) }
        if difference.severity == .warning, warnings.count < Self.countMax {
            warnings.append(difference)
        }
    }
}
