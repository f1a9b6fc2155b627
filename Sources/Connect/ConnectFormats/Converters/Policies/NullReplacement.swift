internal import ConnectAPI

/// The fields in which a converter or a transform replaces null with the field's default.
enum NullReplacement: Sendable {
    /// The default of Kafka's and Confluent's plug-ins.
    case allFields
    /// The default. A plug-in uses the default only where null has the same meaning.
    case lossless
    case requiredFields

    /// The setting that several transforms and `JSONConverter` share (KIP-1040).
    static let key = ConfigKey.boolean(
        "replace.null.with.default", default: false,
        "Whether the default of an optional field replaces a null value.")

    /// - Parameter replacesNull: The value of `key`, or nil if the user has not set it.
    init(replacesNull: Bool?) {
        self = replacesNull.map { $0 ? .allFields : .requiredFields } ?? .lossless
    }

    init(_ config: Config) {
        self.init(replacesNull: config.properties[Self.key.name].map { _ in config[Self.key] })
    }

    /// Returns the value that stands for null in a field of the struct schema `parent`.
    func valueForNull(in field: Field, of parent: Schema) -> Value {
        let defaultValue = field.schema.defaultValue
        guard field.schema.isOptional, !defaultValue.isNull else { return defaultValue }
        guard self != .requiredFields else { return .null }
        guard field.hasMeaningfulNull(in: parent) else { return defaultValue }
        guard self == .allFields else { return .null }
        AlteredValueRecorder.recordDefault(inFieldNamed: field.name)
        return defaultValue
    }

    /// Returns the value that a converter serializes in place of a null that is not a struct field.
    ///
    /// A required schema does not justify the default, because `ExtractField` on a null struct produces a null with the
    /// field's required schema.
    func valueForWrittenNull(of schema: Schema) -> Value {
        self == .allFields ? schema.defaultValue : .null
    }

    /// Returns the value that a converter deserializes from a null that is not a struct field.
    func valueForReadNull(of schema: Schema) -> Value {
        schema.isOptional ? valueForWrittenNull(of: schema) : schema.defaultValue
    }
}

extension Struct {
    func value(of field: Field, nulls: NullReplacement) -> Value {
        values[field.index].isNull ? nulls.valueForNull(in: field, of: schema) : values[field.index]
    }

    func values(nulls: NullReplacement) -> [Value] {
        guard values.contains(where: \.isNull) else { return values }
        return schema.fields.map { value(of: $0, nulls: nulls) }
    }
}
