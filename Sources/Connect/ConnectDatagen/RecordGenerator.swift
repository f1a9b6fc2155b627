internal import ConnectAPI
internal import ConnectFormats
internal import Model
internal import SchemaFormats

/// The generator of the keys and values of one Datagen task. The generator performs no I/O and reads no clock.
struct RecordGenerator {
    /// The state from which the next record is generated. The source offset stores this state.
    struct Position: Hashable {
        /// The number of records that were generated before the next record.
        var count: Int64
        var seed: Int64
    }

    private let root: ValueGenerator
    private let valueConverter: AvroValueConverter
    private let key: (fieldIndex: Int, converter: AvroValueConverter)?
    private var state: ValueGenerator.State
    private(set) var position: Position
    /// A warning for each annotation that has no effect.
    let warnings: [String]

    /// - Parameter keyField: The name of the top-level field whose value is the key, or nil for null keys.
    /// - Throws: an error of the kind `config` if the schema, an annotation or `keyField` is invalid.
    init(schemaText: String, keyField: String?, position: Position) throws(ConnectError) {
        let schema: AvroSchema
        do { schema = try AvroSchema(parsing: schemaText) } catch {
            throw ConnectError(.config, "The Avro schema is invalid. \(error)")
        }
        guard case .record(let fields) = schema.kind(of: schema.root) else {
            throw ConnectError(.config, "The top-level type of the Avro schema must be a record.")
        }
        do { valueConverter = try AvroValueConverter(for: schema.root, in: schema) } catch {
            throw ConnectError(.config, error.message)
        }
        key = try keyField.map { name throws(ConnectError) in
            guard let index = fields.firstIndex(where: { $0.name == name }) else {
                throw ConnectError(
                    .config, "The schema has no field '\(name)'.",
                    remedy: "Set schema.keyfield to one of: "
                        + "\(fields.map(\.name).joined(separator: ", ")).")
            }
            return (index, try AvroValueConverter(for: fields[index].type, in: schema))
        }
        var compiler = GeneratorCompiler(schema)
        do { root = try compiler.compile(schema.root, path: schema[schema.root].label) } catch {
            throw ConnectError(.config, error.reason)
        }
        (self.position, warnings) = (position, compiler.warnings)
        state = ValueGenerator.State(
            random: PRNG(seed: 0),
            positions: Array(repeating: position.count, count: compiler.iterationCount))
    }

    /// An upper bound on the size of a record, as the number of its values, characters and bytes.
    var recordSizeMax: Int { root.size }

    mutating func next() throws(ConnectError) -> (key: SchemaAndValue, value: SchemaAndValue) {
        state.random = PRNG(seed: UInt64(bitPattern: position.seed))
        let record = root.generate(&state)
        position = Position(count: position.count + 1, seed: Int64(bitPattern: state.random.next()))
        let value = try valueConverter.convert(record)
        guard let key, case .record(let fields) = record else {
            return (SchemaAndValue(.optionalString, .null), value)
        }
        return (try key.converter.convert(fields[key.fieldIndex]), value)
    }
}
