internal import TextFormats

/// The first reason why an instance does not match a schema.
struct ValidationFailure {
    let node: NodeID
    /// The problem as a phrase that follows the value in the message, such as "is less than 3".
    let problem: String
    /// The member names and item indexes from the offending value up to the validated instance.
    var reversedPath: [String] = []

    func addingPathSegment(_ segment: String) -> ValidationFailure {
        ValidationFailure(node: node, problem: problem, reversedPath: reversedPath + [segment])
    }
}

/// A validator of JSON values against a `SchemaGraph`. `format` and the content keywords are annotations, and have no
/// effect.
///
/// The validator's methods return a `ValidationFailure` for an invalid value, and throw if they exceed a limit. A
/// schema of a few hundred bytes can otherwise take exponential time.
struct JSONSchemaValidator {
    static let depthMax = 256
    /// The number of regular expression instructions, or of compared bytes, that count as one validation step.
    static let instructionsPerStep = 256

    /// The positions of the items or members that a keyword has evaluated.
    typealias EvaluatedPositions = Set<Int>

    let graph: SchemaGraph
    /// The factor by which the worst-case cost of a pattern match is divided before it counts against the step limit.
    let patternDiscount: Int
    private var remainingSteps: Int
    /// The resource of each schema that is being evaluated, outermost first.
    private var dynamicScope: [Int] = []

    /// Creates a validator for records. A pattern match counts for less than its worst-case cost against the step
    /// limit, because RE2 almost always matches a long string in one step per byte.
    init(_ graph: SchemaGraph) {
        (self.graph, remainingSteps, patternDiscount) = (graph, 2_000_000, 16)
    }

    /// Creates a validator for a compatibility check. The check runs on the server, so each pattern match counts with
    /// its worst-case cost against the step limit.
    init(_ graph: SchemaGraph, stepsMax: Int) {
        (self.graph, remainingSteps, patternDiscount) = (graph, stepsMax, 1)
    }

    mutating func consumeStepBudget(_ steps: Int) throws(PayloadError) {
        if SchemaCancellation.isCancelled(spending: steps, of: remainingSteps) {
            remainingSteps = -1
            throw PayloadError(SchemaCancellation.message)
        }
        remainingSteps -= steps
        guard remainingSteps >= 0 else {
            throw PayloadError("Validating the value against the schema takes too many steps.")
        }
    }

    mutating func validate(_ instance: JSONValue, against id: NodeID) throws(PayloadError)
        -> ValidationFailure?
    {
        var evaluated = EvaluatedPositions()
        return try applySchema(id, to: instance, &evaluated)
    }

    /// Evaluates a schema. If the instance is valid, this method adds the children that the schema evaluated to
    /// `evaluated`.
    mutating func applySchema(
        _ id: NodeID, to instance: JSONValue, _ evaluated: inout EvaluatedPositions
    )
        throws(PayloadError) -> ValidationFailure?
    {
        try consumeStepBudget(1)
        guard dynamicScope.count < Self.depthMax else {
            throw PayloadError("Validation applies schemas more than \(Self.depthMax) levels deep.")
        }
        let node = graph.nodes[id]
        dynamicScope.append(node.keywords.resource)
        defer { dynamicScope.removeLast() }
        if let problem = try checkAssertions(node, instance) {
            return ValidationFailure(node: id, problem: problem)
        }
        var own = EvaluatedPositions()
        if let violation = try applySubschemas(id, to: instance, &own) { return violation }
        if let items = instance.array, let violation = try validateItems(items, against: id, &own) {
            return violation
        }
        if instance.members != nil,
            let violation = try validate(object: instance, against: id, &own)
        {
            return violation
        }
        try consumeStepBudget(own.count / 8)
        evaluated.formUnion(own)
        return nil
    }

    private mutating func applySubschemas(
        _ id: NodeID, to instance: JSONValue, _ evaluated: inout EvaluatedPositions
    ) throws(PayloadError) -> ValidationFailure? {
        let node = graph.nodes[id]
        for reference in node.keywords.references {
            // A dynamic reference searches each enclosing scope for its anchor.
            try consumeStepBudget(
                reference.dynamicAnchor.map { dynamicScope.count * (1 + $0.utf8.count / 64) / 8 }
                    ?? 0)
        }
        for part in node.keywords.references.map(referenceTarget) + (node.keywords.allOf ?? []) {
            if let violation = try applySchema(part, to: instance, &evaluated) { return violation }
        }
        if let branches = node.keywords.anyOf {
            let enough = graph.hasUnevaluatedKeywords ? branches.count : 1
            guard try countMatchingBranches(branches, instance, upTo: enough, &evaluated) > 0 else {
                return ValidationFailure(node: id, problem: "matches none of the schemas of anyOf")
            }
        }
        if let branches = node.keywords.oneOf {
            let count = try countMatchingBranches(branches, instance, upTo: 2, &evaluated)
            guard count == 1 else {
                return ValidationFailure(
                    node: id,
                    problem: "matches \(count == 0 ? "none" : "several") of the schemas of oneOf")
            }
        }
        if let excluded = node.keywords.not, try validate(instance, against: excluded) == nil {
            return ValidationFailure(
                node: id, problem: "matches the schema that the keyword `not` excludes")
        }
        guard let condition = node.keywords.condition,
            let branch = try applySchema(condition.if, to: instance, &evaluated) == nil
                ? condition.then : condition.else
        else { return nil }
        return try applySchema(branch, to: instance, &evaluated)
    }

    private mutating func countMatchingBranches(
        _ branches: [NodeID], _ instance: JSONValue, upTo limit: Int,
        _ evaluated: inout EvaluatedPositions
    ) throws(PayloadError) -> Int {
        var count = 0
        for branch in branches where count < limit {
            if try applySchema(branch, to: instance, &evaluated) == nil { count += 1 }
        }
        return count
    }

    private func referenceTarget(of reference: SubschemaReference) -> NodeID {
        guard let anchor = reference.dynamicAnchor else { return reference.target }
        return dynamicScope.lazy.compactMap { graph.resources[$0][anchor] }.first
            ?? reference.target
    }
}
