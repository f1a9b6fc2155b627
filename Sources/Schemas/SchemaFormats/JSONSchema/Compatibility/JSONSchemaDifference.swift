internal import Model

/// A constraint in the reader's JSON subschema that rejects values which the writer's subschema accepts.
struct JSONSchemaDifference {
    /// The position of a value inside its parent.
    enum PathStep {
        case property(Identifier)
        case item(Int)
    }

    /// The name that Confluent's registry uses for this kind of difference.
    let kind: String
    let writer: SchemaFacet
    let reader: SchemaFacet
    /// The keyword's path below the subschema, such as `maxLength`.
    let keyword: String?
    /// The problem as a phrase that follows `subject` in the message, such as "has fewer alternatives".
    let problem: String
    let fix: String
    /// The severity. A warning concerns a keyword that Confluent's rules ignore, and is reported only if an example
    /// record is found.
    var severity = Incompatibility.Severity.error
    /// The path from the differing value up to the root of the record. Each step includes the parent's writer schema.
    var reversedPath: [(parent: NodeID, step: PathStep)] = []

    /// The start of the message, which names the differing value, such as "The field address.city".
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

/// The differences between a `SchemaFacet` of the writer and a `SchemaFacet` of the reader.
struct FacetDifferences {
    static let countMax = 20

    let writer: SchemaFacet
    let reader: SchemaFacet
    private(set) var errors: [JSONSchemaDifference] = []
    private(set) var warnings: [JSONSchemaDifference] = []

    init(writer: SchemaFacet, reader: SchemaFacet) { (self.writer, self.reader) = (writer, reader) }

    var isCompatible: Bool { errors.isEmpty }

    /// An estimate of the memory in bytes that the differences occupy.
    var size: Int {
        (errors + warnings).reduce(0) {
            $0 + MemoryLayout<JSONSchemaDifference>.stride + $1.problem.utf8.count + 32
                * $1.reversedPath.count
        }
    }

    mutating func add(
        _ kind: String, at keyword: String? = nil, _ problem: String, fix: String,
        severity: Incompatibility.Severity = .error
    ) {
        add(
            JSONSchemaDifference(
                kind: kind, writer: writer, reader: reader, keyword: keyword, problem: problem,
                fix: fix, severity: severity))
    }

    /// Adds the differences of a subschema. `step` is the property or item that the subschema applies to, or nil if the
    /// subschema applies to the same value.
    mutating func add(_ nested: FacetDifferences, at step: JSONSchemaDifference.PathStep? = nil) {
        for var difference in nested.errors + nested.warnings {
            if let step { difference.reversedPath.append((writer.node, step)) }
            add(difference)
        }
    }

    private mutating func add(_ difference: JSONSchemaDifference) {
        if difference.severity == .error, errors.count < Self.countMax { errors.append(difference) }
        if difference.severity == .warning, warnings.count < Self.countMax {
            warnings.append(difference)
        }
    }
}
