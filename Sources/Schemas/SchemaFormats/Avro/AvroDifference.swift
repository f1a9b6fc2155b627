/// A difference between a reader's and a writer's Avro schema, with the text that reports it.
enum AvroDifference {
    case type(reader: AvroType, writer: AvroType)
    case name(reader: AvroType, writer: AvroType)
    case missingBranch(writer: AvroType)
    case fixedSize(reader: Int, writer: Int)
    case missingSymbols([String])
    /// The reader's schema has a field without a default that the writer's schema lacks. `proposal` is a suggested
    /// default. `formerName` is a writer's field of the same type, which may have been renamed.
    case missingDefault(field: String, position: Int, proposal: String?, formerName: String?)
    /// The reader's schema has a field with an invalid default that the writer's schema lacks. This occurs only in
    /// stored schemas, because Confluent's registry accepts invalid defaults.
    case invalidDefault(field: String, position: Int)
    case meaning(reader: AvroLogicalType, writer: AvroLogicalType)
    case tooComplex

    var severity: Incompatibility.Severity {
        switch self {
        case .type, .name, .missingBranch, .fixedSize, .missingSymbols, .missingDefault,
            .tooComplex:
            .error
        case .invalidDefault, .meaning: .warning
        }
    }

    /// Returns the difference as an `Incompatibility`. `fields` are the names of the fields that lead to the differing
    /// types, and `path` is the JSON pointer of these types.
    func incompatibility(in fields: [String], at path: String, example: String?) -> Incompatibility
    {
        let path = path + pathSuffix
        return Incompatibility(
            kind: kind, path: path.isEmpty ? "/" : path, description: description(in: fields),
            example: example,
            suggestion: suggestion, severity: severity)
    }

    private var kind: String {
        switch self {
        case .type: "TYPE_MISMATCH"
        case .name: "NAME_MISMATCH"
        case .missingBranch: "MISSING_UNION_BRANCH"
        case .fixedSize: "FIXED_SIZE_MISMATCH"
        case .missingSymbols: "MISSING_ENUM_SYMBOLS"
        case .missingDefault: "READER_FIELD_MISSING_DEFAULT_VALUE"
        case .invalidDefault: "READER_FIELD_INVALID_DEFAULT_VALUE"
        case .meaning(.decimal, .decimal): "DECIMAL_SCALE_CHANGED"
        case .meaning: "LOGICAL_TYPE_CHANGED"
        case .tooComplex: "SCHEMA_TOO_COMPLEX"
        }
    }

    private var pathSuffix: String {
        switch self {
        case .type, .missingBranch, .tooComplex: ""
        case .name: "/name"
        case .fixedSize: "/size"
        case .missingSymbols: "/symbols"
        case .missingDefault(_, let position, _, _), .invalidDefault(_, let position):
            "/fields/\(position)"
        case .meaning(.decimal, .decimal): "/scale"
        case .meaning: "/logicalType"
        }
    }

    private func description(in fields: [String]) -> String {
        let subject = fields.isEmpty ? "The top-level value" : "The field '\(fieldPath(fields))'"
        switch self {
        case .type(let reader, let writer):
            return
                "\(subject) may contain the type \(writer.label), which cannot be read as \(reader.label)."
        case .name(let reader, let writer):
            return "\(subject) is written as the \(writer.kind.keyword) \(writer.label), "
                + "but the reader's schema names it \(reader.label)."
        case .missingBranch(let writer):
            return
                "\(subject) may contain the type \(writer.label), which the reader's union does not include."
        case .fixedSize(let reader, let writer):
            return
                "\(subject) is written with a fixed size of \(writer) bytes, but the reader expects \(reader)."
        case .missingSymbols(let symbols):
            let list =
                symbols.prefix(10).joined(separator: ", ") + (symbols.count > 10 ? ", ..." : "")
            return "\(subject) may contain enum symbols that the reader's schema lacks: [\(list)]."
        case .missingDefault(let field, _, _, _):
            return "The field '\(fieldPath(fields + [field]))' is missing from the writer's schema "
                + "and has no default value in the reader's schema."
        case .invalidDefault(let field, _):
            return
                "The field '\(fieldPath(fields + [field]))' is missing from the writer's schema, "
                + "and its default in the reader's schema does not match its type."
        case .meaning(let reader, let writer):
            return "\(subject) is written as \(writer.summary) and read as \(reader.summary). "
                + "Avro does not convert the number, so the reader gets a wrong value."
        case .tooComplex:
            return "The schemas have too many combinations of types to be compared."
        }
    }

    private var suggestion: String {
        switch self {
        case .type(let reader, let writer):
            "Keep the type, or make the reader's type a union of \(writer.label) and \(reader.label), "
                + "or add a new field with a default for the new type."
        case .name(_, let writer):
            "Keep the name, or add \"aliases\": [\"\(writer.name?.namespace == nil ? "." : "")\(writer.label)\"] "
                + "to the reader's type."
        case .missingBranch(let writer): "Add \(writer.label) to the reader's union."
        case .fixedSize:
            "Keep the size of the fixed type. For values of another size, add a new field that has a default."
        case .missingSymbols:
            "Keep the symbols in the reader's enum, or give the enum a \"default\" symbol for unknown values."
        case .missingDefault(let field, _, let proposal, let formerName):
            "Give '\(field)' a default in the reader's schema"
                + (proposal.map { ", such as \"default\": \($0)." } ?? ".")
                + (formerName.map {
                    " If the field replaces '\($0)', add \"aliases\": [\"\($0)\"] instead."
                } ?? "")
        case .invalidDefault(let field, _):
            "Register a version in which the default of '\(field)' matches its type."
        case .meaning(_, let writer):
            "Keep the field as \(writer.summary), and add a new field with a default for the new representation."
        case .tooComplex: "Give the records distinct unqualified names, or split the schema."
        }
    }
}
