internal import TextFormats

/// The check that a reader's schema can read all data of a writer's schema. The verdicts and the kinds of difference
/// are the same as in Apache Avro's `SchemaCompatibility`.
///
/// The checker visits each pair of types once, breadth first and without recursion, because named types can form
/// cycles and chains of any length.
struct AvroCompatibilityChecker {
    /// The maximum number of reported errors, and of reported warnings.
    private static let findingsMax = 50
    /// The maximum number of types, fields, aliases and symbols that one check compares.
    private static let comparisonsMax = 2_000_000
    /// The maximum number of pairs of types that one check keeps in memory.
    private static let pairsMax = 500_000
    /// The maximum number of steps in the path of a finding. Recursive types can produce paths of a million steps.
    private static let pathStepsMax = 256

    /// The step that leads from a pair of types to a nested pair.
    private enum PathStep {
        case root, items, values, readerBranch
        case writerBranch(Int)
        case field(name: String, reader: Int, writer: Int)
    }

    private struct VisitedTypePair {
        let pair: AvroTypePair
        let step: PathStep
        let parent: Int?
    }

    private let rules: AvroResolutionRules
    private var visits: [VisitedTypePair] = []
    private var seen: Set<AvroTypePair> = []
    /// The position in `visits` of the pair that is being compared.
    private var current = 0
    private var comparisons = 0
    private var errors: [Incompatibility] = []
    private var warnings: [Incompatibility] = []

    init(_ rules: AvroResolutionRules, root: AvroTypePair) {
        self.rules = rules
        visits = [VisitedTypePair(pair: root, step: .root, parent: nil)]
        seen = [root]
    }

    consuming func findings() -> [Incompatibility] {
        while current < visits.count, errors.count < Self.findingsMax {
            guard comparisons <= Self.comparisonsMax, visits.count <= Self.pairsMax,
                !SchemaCancellation.isCancelled
            else {
                errors.append(
                    AvroDifference.tooComplex.incompatibility(in: [], at: "", example: nil))
                break
            }
            compareTypes(visits[current].pair)
            current += 1
        }
        return errors + warnings
    }

    private mutating func enqueueTypeComparison(
        _ reader: AvroTypeID, _ writer: AvroTypeID, _ step: PathStep
    ) {
        let pair = AvroTypePair(reader: reader, writer: writer)
        comparisons += 1 + rules.reader[reader.index].aliases.count
        if seen.insert(pair).inserted {
            visits.append(VisitedTypePair(pair: pair, step: step, parent: current))
        }
    }

    private mutating func compareTypes(_ pair: AvroTypePair) {
        let (reader, writer) = (rules.reader[pair.reader.index], rules.writer[pair.writer.index])
        if case .union(let branches) = writer.kind {
            for (position, branch) in branches.enumerated() {
                enqueueTypeComparison(pair.reader, branch, .writerBranch(position))
            }
            return
        }
        if case .union(let branches) = reader.kind {
            guard let branch = rules.readerBranchIndex(of: pair, among: branches) else {
                return reportDifference(.missingBranch(writer: writer))
            }
            return enqueueTypeComparison(branches[branch], pair.writer, .readerBranch)
        }
        guard rules.typeKindsMatch(pair) else {
            return reportDifference(.type(reader: reader, writer: writer))
        }
        if !rules.typeNamesMatch(pair) { reportDifference(.name(reader: reader, writer: writer)) }
        switch (reader.kind, writer.kind) {
        case (.array(let to), .array(let from)): enqueueTypeComparison(to, from, .items)
        case (.map(let to), .map(let from)): enqueueTypeComparison(to, from, .values)
        case (.record(let fields), .record(let written)): compareFields(fields, written, of: pair)
        case (.fixed(let size), .fixed(let writerSize)) where size != writerSize:
            reportDifference(.fixedSize(reader: size, writer: writerSize))
        case (.enumeration, .enumeration(let symbols)):
            comparisons += symbols.count
            let missing = symbols.indices.filter {
                rules.readerSymbolIndex(symbols[$0], in: pair.reader) == nil
            }
            guard let first = missing.first else { return }
            reportDifference(
                .missingSymbols(missing.map { symbols[$0] }), value: .enumeration(first))
        default:
            if let change = rules.logicalTypeChange(pair) {
                reportDifference(.meaning(reader: change.reader, writer: change.writer))
            }
        }
    }

    private mutating func compareFields(
        _ fields: [AvroField], _ written: [AvroField], of pair: AvroTypePair
    ) {
        for (position, field) in fields.enumerated() {
            comparisons += 1 + field.aliases.count
            if let source = rules.writerFieldIndex(of: field, in: pair.writer) {
                enqueueTypeComparison(
                    field.type, written[source].type,
                    .field(name: field.name, reader: position, writer: source))
            } else if field.defaultJSON == nil, errors.count < Self.findingsMax {
                let label = rules.reader[field.type.index].label
                let removed = written.first {
                    rules.reader[pair.reader.index].positions[$0.name] == nil
                        && rules.writer[$0.type.index].label == label
                }
                reportDifference(
                    .missingDefault(
                        field: field.name, position: position,
                        proposal: proposedDefault(for: field),
                        formerName: removed?.name))
            } else if field.defaultJSON != nil, field.defaultValue == nil {
                reportDifference(.invalidDefault(field: field.name, position: position))
            }
        }
    }

    // MARK: Reporting

    /// Reports a difference between the two types that are being compared.
    ///
    /// - Parameter value: An example value that the difference affects, or nil if it affects every value.
    private mutating func reportDifference(_ difference: AvroDifference, value: AvroValue? = nil) {
        guard (difference.severity == .error ? errors : warnings).count < Self.findingsMax else {
            return
        }
        let chain = Array(
            sequence(first: visits[current]) { [visits] in $0.parent.map { visits[$0] } }.prefix(
                Self.pathStepsMax))
        var (fields, path): ([String], String) = ([], chain.last?.parent == nil ? "" : "/...")
        for visit in chain.reversed() {
            switch visit.step {
            case .root, .readerBranch: break
            case .items: path += "/items"
            case .values: path += "/values"
            case .writerBranch(let position): path += "/\(position)"
            case .field(let name, let position, _):
                path += "/fields/\(position)/type"
                fields.append(name)
            }
        }
        let finding = difference.incompatibility(
            in: fields, at: path, example: exampleJSON(along: chain, value: value))
        if difference.severity == .error {
            errors.append(finding)
        } else {
            warnings.append(finding)
        }
    }

    /// Returns an example record of the writer's schema, built by nesting `value` in each enclosing type of `chain`.
    private func exampleJSON(along chain: [VisitedTypePair], value: AvroValue?) -> String? {
        guard chain.count <= AvroLimits.valueDepthMax else { return nil }
        var generator = AvroSampleGenerator(types: rules.writer)
        var example = value ?? generator.sample(of: chain[0].pair.writer)
        for (visit, parent) in zip(chain, chain.dropFirst()) {
            guard let inner = example else { return nil }
            switch visit.step {
            case .root, .readerBranch: break
            case .items: example = .array([inner])
            case .values: example = .map([.init(key: "key", value: inner)])
            case .writerBranch(let position): example = .union(position, inner)
            case .field(_, _, let position):
                example = generator.sampleRecord(parent.pair.writer, setting: (position, inner))
            }
        }
        return jsonText(
            of: example, as: visits[0].pair.writer, AvroJSONEncoder(types: rules.writer))
    }

    private func proposedDefault(for field: AvroField) -> String? {
        var generator = AvroSampleGenerator(types: rules.reader)
        let encoder = AvroJSONEncoder(types: rules.reader, labelsBranches: false)
        return jsonText(of: generator.sample(of: field.type), as: field.type, encoder)
    }

    /// Returns the JSON text of a value, or nil if the value exceeds a limit. The message then has no example.
    private func jsonText(
        of value: AvroValue?, as id: AvroTypeID, _ encoder: consuming AvroJSONEncoder
    )
        -> String?
    {
        guard let value else { return nil }
        do {
            return try encoder.encodeValue(value, as: id).text()
        } catch {
            return nil
        }
    }
}
