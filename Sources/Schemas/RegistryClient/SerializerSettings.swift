internal import Settings
internal import TextFormats

/// The rule that derives a subject from a record. The raw value is the name of Confluent's class.
public enum SubjectNameStrategy: String, CaseIterable, Sendable {
    /// `<topic>-key` or `<topic>-value`. All records of a topic have compatible schemas.
    case topicName = "TopicNameStrategy"
    /// The full name of the record's type. A topic may contain several types, and a type evolves across all topics.
    case recordName = "RecordNameStrategy"
    /// `<topic>-<full name>`. A topic may contain several types, which evolve separately in each topic.
    case topicRecordName = "TopicRecordNameStrategy"

    static func subject(ofTopic topic: String, isKey: Bool) -> String {
        topic + (isKey ? "-key" : "-value")
    }

    func subject(topic: String, isKey: Bool, recordName: String?) throws(RegistryClientError)
        -> String
    {
        if self == .topicName { return Self.subject(ofTopic: topic, isKey: isKey) }
        guard let recordName else {
            throw RegistryClientError(
                .invalidSchema,
                "\(rawValue) needs a named schema: an Avro record, a Protobuf message or a JSON Schema with a title."
            )
        }
        return self == .recordName ? recordName : "\(topic)-\(recordName)"
    }
}

/// The settings that determine the subject and the schema with which a serializer writes.
public struct SerializerSettings: Sendable {
    /// The way in which a serializer obtains a schema ID.
    public enum Selection: Hashable, Sendable {
        /// Register the application's schema if the subject does not have it (`auto.register.schemas=true`).
        case register
        /// Require that the subject has the application's schema (`auto.register.schemas=false`).
        case lookUp
        /// Write with the latest version of the subject (`use.latest.version=true`).
        case latest
        /// Write with the schema that has this ID (`use.schema.id`).
        case id(Int32)
    }

    /// The way in which the serializer obtains a schema ID.
    public var selection: Selection
    /// The rule that derives the subject from a record.
    public var subjectNameStrategy: SubjectNameStrategy
    /// Whether the registry normalizes the schema when it registers it or looks it up (`normalize.schemas`).
    public var normalizes = false
    /// Whether a schema selected by `latest` or `id` must be able to read data of the application's schema
    /// (`latest.compatibility.strict`, `id.compatibility.strict`).
    public var requiresCompatibility = true
    /// How long a serializer caches the subject's latest version (`latest.cache.ttl.sec`). With nil, the serializer
    /// fetches the latest version only once.
    public var latestLifetime: Duration?

    /// Creates settings. The defaults are those of Confluent's serializers.
    public init(
        selection: Selection = .register, subjectNameStrategy: SubjectNameStrategy = .topicName
    ) {
        self.selection = selection
        self.subjectNameStrategy = subjectNameStrategy
    }

    /// Reads the properties of Confluent's serializers, and ignores all other properties. As in Confluent's
    /// serializers, `use.schema.id` and `use.latest.version` apply only if `auto.register.schemas` is false.
    ///
    /// - Throws: `invalidConfiguration` if a property is invalid.
    public init(properties: [String: String], isKey: Bool) throws(RegistryClientError) {
        self.init()
        let reader = SettingsReader(Properties(properties), ignoresEmpty: true)
        do { try update(from: reader, isKey: isKey) } catch { throw RegistryClientError(error) }
    }

    private mutating func update(from reader: SettingsReader, isKey: Bool) throws(ConfigError) {
        if try reader.read(.boolean("auto.register.schemas")) == false {
            selection = try reader.read(.boolean("use.latest.version")) == true ? .latest : .lookUp
            if let id = try reader.read(.int("use.schema.id", minimum: -1)), id >= 0 {
                selection = .id(Int32(id))
            }
        }
        let strategy = ConfigKey(
            (isKey ? "key" : "value") + ".subject.name.strategy",
            allowed: "TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy"
        ) { SubjectNameStrategy(rawValue: String($0.split(separator: ".").last ?? "")) }
        subjectNameStrategy = try reader.read(strategy) ?? subjectNameStrategy
        normalizes = try reader.read(.boolean("normalize.schemas")) ?? false
        let strictness =
            selection == .latest ? "latest.compatibility.strict" : "id.compatibility.strict"
        requiresCompatibility = try reader.read(.boolean(strictness)) ?? true
        if let seconds = try reader.read(.int("latest.cache.ttl.sec", minimum: -1)), seconds >= 0 {
            latestLifetime = .seconds(seconds)
        }
    }
}
