internal import ConnectAPI
internal import Model
internal import SchemaFormats
internal import TextFormats

/// The compiler from an Avro schema with `arg.properties` annotations to a `ValueGenerator`.
///
/// The schema must not be recursive, and must expand to a limited number of types. Deriving its Connect schema first
/// ensures both conditions.
struct GeneratorCompiler {
    /// The limit on `ValueGenerator.size`, which bounds the memory and the time of one record.
    static let sizeMax = 2_000_000
    /// The lengths of strings, bytes, arrays and maps without the annotation `length`.
    static let defaultLengths = 8...15
    private static let ignoredAnnotationsMax = 20
    private static let uuidPattern =
        "[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}"

    private let schema: AvroSchema
    private var optionDecoder: AvroDefaultDecoder
    /// The generator of each compiled type. A named type is compiled once, however many fields use it.
    private var compiledTypes: [AvroTypeID: ValueGenerator] = [:]
    /// The number of `iteration` annotations, which is the length of `ValueGenerator.State.positions`.
    private(set) var iterationCount = 0
    /// A warning for each annotation that has no effect.
    private(set) var warnings: [String] = []

    init(_ schema: AvroSchema) {
        (self.schema, optionDecoder) = (schema, AvroDefaultDecoder(schema))
    }

    /// - Parameter path: The names of the fields that lead to the type, for messages.
    mutating func compile(_ id: AvroTypeID, path: String) throws(InvalidValue) -> ValueGenerator {
        if let known = compiledTypes[id] { return known }
        var annotations = try Self.addingErrorPath(path) { () throws(InvalidValue) in
            try TypeAnnotations(schema[id].property(TypeAnnotations.propertyName))
        }
        let generator: ValueGenerator
        if let options = annotations.take("options") {
            generator = try Self.addingErrorPath(path) { () throws(InvalidValue) in
                try Self.compileOptions(from: options) { json throws(PayloadError) in
                    try optionDecoder.value(json, as: id)
                }
            }
        } else if let container = try compileContainer(schema[id], &annotations, path: path) {
            generator = container
        } else {
            generator = try Self.addingErrorPath(path) { () throws(InvalidValue) in
                try compileScalar(schema[id], &annotations)
            }
        }
        guard generator.size <= Self.sizeMax else {
            throw InvalidValue(
                "A value of \(path) can contain more than \(Self.sizeMax) elements or characters. "
                    + "Lower the annotation length.")
        }
        warnOfUnusedAnnotations(annotations, path: path)
        compiledTypes[id] = generator
        return generator
    }

    /// Reserves a position in `ValueGenerator.State.positions`, and returns its index.
    mutating func allocateIterationCounter() -> Int {
        iterationCount += 1
        return iterationCount - 1
    }

    /// Runs `body`. If `body` throws, this method adds the field's path to the error message.
    private static func addingErrorPath<Result>(
        _ path: String, _ body: () throws(InvalidValue) -> Result
    )
        throws(InvalidValue) -> Result
    {
        do { return try body() } catch {
            throw InvalidValue("The arg.properties of \(path) are invalid. \(error.reason)")
        }
    }

    private mutating func warnOfUnusedAnnotations(_ annotations: TypeAnnotations, path: String) {
        for name in annotations.remaining.keys.sorted() {
            warn(
                "The annotation \(name) of \(path) has no effect. It is unknown, does not apply to the type, "
                    + "or is overridden by another annotation.")
        }
    }

    private mutating func warn(_ warning: String) {
        if warnings.count < Self.ignoredAnnotationsMax { warnings.append(warning) }
    }

    private static func compileOptions(
        from options: JSONValue, decode: (JSONValue) throws(PayloadError) -> AvroValue
    ) throws(InvalidValue) -> ValueGenerator {
        guard let elements = options.array, !elements.isEmpty else {
            throw InvalidValue(
                "The annotation options must be an array with at least one value. A file of options is not supported."
            )
        }
        let values: [AvroValue]
        do { values = try elements.map(decode) } catch {
            throw InvalidValue("An option does not match the type. \(error)")
        }
        let size = elements.map { $0.text().utf8.count }.max() ?? 1
        return ValueGenerator(size: size) { values[$0.random.nextInt(values.count)] }
    }

    // MARK: Containers

    /// Returns the generator for a record, union, array or map. Returns nil for any other type.
    private mutating func compileContainer(
        _ type: AvroType, _ annotations: inout TypeAnnotations, path: String
    ) throws(InvalidValue) -> ValueGenerator? {
        switch type.kind {
        case .record(let fields): return try compileRecord(fields, path: path)
        case .union(let ids):
            guard !ids.isEmpty else { throw InvalidValue("The union of \(path) has no branch.") }
            let branches = try ids.map { id throws(InvalidValue) in try compile(id, path: path) }
            // A union becomes a struct with one field per branch, so every branch adds to the size.
            let size = branches.count + (branches.map(\.size).max() ?? 0)
            return ValueGenerator(size: size) { state in
                let branch = state.random.nextInt(branches.count)
                return .union(branch, branches[branch].generate(&state))
            }
        case .array(let id):
            let element = try compile(id, path: path)
            let lengths = try Self.addingErrorPath(path) { () throws(InvalidValue) in
                try annotations.takeLengths() ?? Self.defaultLengths
            }
            return ValueGenerator(size: 1 + lengths.upperBound * element.size) { state in
                let count = Int.random(in: lengths, using: &state.random)
                return .array((0..<count).map { _ in element.generate(&state) })
            }
        case .map(let id):
            let value = try compile(id, path: path)
            return try Self.addingErrorPath(path) { () throws(InvalidValue) in
                try compileMap(of: value, &annotations, path: path)
            }
        case .null, .boolean, .int, .long, .float, .double, .bytes, .string, .enumeration, .fixed:
            return nil
        }
    }

    private mutating func compileRecord(_ fields: [AvroField], path: String) throws(InvalidValue)
        -> ValueGenerator
    {
        let generators = try fields.map { field throws(InvalidValue) in
            if field.properties.contains(where: { $0.name == TypeAnnotations.propertyName }) {
                warn(
                    "The arg.properties of the field \(path).\(field.name) have no effect. "
                        + "Move them into the field's type.")
            }
            return try compile(field.type, path: "\(path).\(field.name)")
        }
        return ValueGenerator(size: generators.reduce(1) { $0 + $1.size }) { state in
            .record(generators.map { $0.generate(&state) })
        }
    }

    private mutating func compileMap(
        of value: ValueGenerator, _ annotations: inout TypeAnnotations, path: String
    ) throws(InvalidValue) -> ValueGenerator {
        let lengths = try annotations.takeLengths() ?? Self.defaultLengths
        var keyAnnotations = try TypeAnnotations(annotations.take("keys"))
        let key: ValueGenerator
        if let options = keyAnnotations.take("options") {
            key = try Self.compileOptions(from: options) { json throws(PayloadError) in
                guard let text = json.string else { throw PayloadError("A key must be a string.") }
                return .string(text)
            }
        } else {
            key = try compileString(&keyAnnotations, isUUID: false)
        }
        warnOfUnusedAnnotations(keyAnnotations, path: "the keys of \(path)")
        return ValueGenerator(size: 1 + lengths.upperBound * (key.size + value.size)) { state in
            var entries: [AvroValue.Entry] = []
            for _ in 0..<Int.random(in: lengths, using: &state.random) {
                guard case .string(let name) = key.generate(&state) else { continue }
                entries.append(AvroValue.Entry(key: name, value: value.generate(&state)))
            }
            return .map(entries)
        }
    }

    // MARK: Strings

    mutating func compileString(_ annotations: inout TypeAnnotations, isUUID: Bool)
        throws(InvalidValue) -> ValueGenerator
    {
        let prefix = try annotations.takeString("prefix") ?? ""
        let suffix = try annotations.takeString("suffix") ?? ""
        let affixSize = prefix.utf8.count + suffix.utf8.count
        if let json = annotations.take("iteration") {
            let sequence = try IterationSequence(json, limits: Int64.min ... .max, convert: \.int64)
            let index = allocateIterationCounter()
            return ValueGenerator(size: affixSize + 20) { state in
                .string(
                    "\(prefix)\(sequence.element(at: state.nextPosition(ofIteration: index)))\(suffix)"
                )
            }
        }
        let regex = try annotations.takeString("regex") ?? (isUUID ? Self.uuidPattern : nil)
        let lengths = try annotations.takeLengths() ?? (regex == nil ? Self.defaultLengths : nil)
        let pattern = try RegexPatternParser.parse(
            regex ?? "[a-z]*", extraRepetitions: (lengths ?? Self.defaultLengths).upperBound)
        let wanted = lengths ?? pattern.lengths
        guard wanted.overlaps(pattern.lengths) else {
            throw InvalidValue("The regex matches no string that has the annotated length.")
        }
        return ValueGenerator(size: affixSize + pattern.cost) { state in
            .string(prefix + pattern.generate(lengths: wanted, using: &state.random) + suffix)
        }
    }
}
