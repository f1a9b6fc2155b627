internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Records
internal import SchemaFormats

/// The failure of one record, and the step of the pipeline at which it occurred.
struct RecordFailure: Error {
    /// A stage of the pipeline. The raw value is Kafka's name, which dead-letter records carry.
    enum Stage: String {
        case keyConverter = "KEY_CONVERTER"
        case valueConverter = "VALUE_CONVERTER"
        case headerConverter = "HEADER_CONVERTER"
        case transformation = "TRANSFORMATION"
        case put = "TASK_PUT"
        case produce = "KAFKA_PRODUCE"
    }

    let stage: Stage
    let className: String
    let error: ConnectError
}

enum TruncateConversion {
    case encoded(ProducerRecord)
    /// The transforms or the converters cannot carry the event, for the given reason.
    case impossible(String)
}

/// The converters and transforms of one task. This class corresponds to Kafka's `TransformationChain`, and to the
/// conversion methods of Kafka's task classes.
final class RecordPipeline {
    struct Step {
        let alias: String
        let className: String
        let transformation: any Transformation
        let predicate: (any RecordPredicate)?
        let isNegated: Bool

        func applies(to record: ConnectRecord) throws(ConnectError) -> Bool {
            try predicate?.test(record) != isNegated
        }

        /// Applies the transform without evaluating the predicate.
        func apply(to record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
            guard let next = try transformation.apply(record) else { return nil }
            guard next.topic.utf8.count <= RecordPipeline.topicLengthMax else {
                throw TopicName.error(for: next.topic)
            }
            return next
        }
    }

    /// The maximum length in bytes of a topic name after each transform. Without this limit, every transform of a chain
    /// could multiply the length.
    private static let topicLengthMax = 1_000
    /// The limit on the encoded header values of a record. A transform can copy one large field into many headers.
    private static let headerBytesMax = 128 << 20
    private static let reusedHeaderBytesMax = 4 << 10

    private struct ConverterStep {
        let name: String
        private let converter: any Converter
        private let direct: (any SharedBytesConverter)?
        /// True if the converter is a `StringConverter` from the worker's settings.
        let isInheritedStringConverter: Bool
        let registersSchemas: Bool

        init(
            isKey: Bool, _ all: JobSettings, defaults: JobSettings, worker: Config,
            plugins: PluginRegistry
        )
            throws(ConnectError)
        {
            let setting = isKey ? WorkerSetting.keyConverter : WorkerSetting.valueConverter
            let (name, configured) = RecordPipeline.converterClassAndSettings(
                setting, all, worker: worker)
            let settings = defaults.merging(configured) { $1 }
            self.name = name
            registersSchemas = settings["schema.registry.url"] != nil
            converter = try plugins.makeConverter(name, properties: settings, isKey: isKey)
            direct = converter as? any SharedBytesConverter
            let plugin = try plugins.plugin(named: name, kinds: [.converter])
            isInheritedStringConverter =
                all[setting.name] == nil
                && plugin.descriptor.className == "org.apache.kafka.connect.storage.StringConverter"
        }

        func encode(_ data: SchemaAndValue, of record: ConnectRecord) throws(ConnectError)
            -> SharedBytes?
        {
            if let direct { return try direct.encodeShared(data) }
            return try converter.encode(data, topic: record.topic, headers: record.headers).map {
                SharedBytes($0)
            }
        }

        func decode(_ bytes: SharedBytes?, topic: String, headers: [RecordHeader])
            throws(ConnectError) -> SchemaAndValue
        {
            if let direct { return try direct.decodeShared(bytes) }
            return try converter.decode(bytes?.array, topic: topic) { name in
                headers.last { $0.key == SharedBytes(utf8: name) }?.value?.array
            }
        }
    }

    private let key: ConverterStep
    private let value: ConverterStep
    private let header: (name: String, converter: any HeaderConverter)
    private(set) var steps: [Step] = []
    /// The latest conversions of headers. All change events of a capture task have the same four headers, whose
    /// conversion costs as much as that of a row.
    private var encodedHeaders: (topic: String, from: [Header], to: [RecordHeader]) = ("", [], [])
    private var decodedHeaders: (topic: String, from: [RecordHeader], to: [Header]) = ("", [], [])

    /// Returns the class name and the settings of a converter. A converter in the connector's settings takes precedence
    /// over the worker's converter.
    static func converterClassAndSettings(
        _ key: ConfigKey<String>, _ settings: JobSettings, worker: Config
    ) -> (
        String, JobSettings
    ) {
        guard let name = settings[key.name] else {
            return (worker[key], worker.properties.withPrefix(key.name + "."))
        }
        return (name, settings.withPrefix(key.name + "."))
    }

    init(
        _ config: Config, worker: Config, plugins: PluginRegistry,
        converterDefaults: JobSettings = [:]
    ) throws(ConnectError) {
        let all = config.properties
        key = try ConverterStep(
            isKey: true, all, defaults: converterDefaults, worker: worker, plugins: plugins)
        value = try ConverterStep(
            isKey: false, all, defaults: converterDefaults, worker: worker, plugins: plugins)
        let (name, settings) = Self.converterClassAndSettings(
            WorkerSetting.headerConverter, all, worker: worker)
        header = (name, try plugins.makeHeaderConverter(name, properties: settings))
        for alias in config[ConnectorSetting.transforms] {
            let own = all.withPrefix("transforms.\(alias).")
            var predicate: (any RecordPredicate)?
            if let alias = own["predicate"] {
                let settings = all.withPrefix("predicates.\(alias.trimmedAsInJava).")
                predicate = try plugins.makePredicate(settings["type"] ?? "", properties: settings)
            }
            let type = own["type"] ?? ""
            let step = Step(
                alias: alias, className: type,
                transformation: try plugins.makeTransformation(type, properties: own),
                predicate: predicate,
                isNegated: own["negate"]?.trimmedAsInJava.lowercased() == "true")
            steps.append(step)
        }
    }

    func transform(_ record: consuming ConnectRecord) throws(RecordFailure) -> ConnectRecord? {
        var record = consume record
        for step in steps {
            do {
                guard try step.applies(to: record) else { continue }
                guard let next = try step.apply(to: record) else { return nil }
                record = next
            } catch {
                throw RecordFailure(stage: .transformation, className: step.className, error: error)
            }
        }
        return record
    }

    /// Transforms and encodes a truncate event, which has neither a key nor a row. Returns nil if a transform drops
    /// the event, and throws only the errors that would affect any record.
    func convertTruncateEvent(_ event: ConnectRecord) throws(RecordFailure) -> TruncateConversion? {
        let flattens = steps.contains { FlatteningTransform.isNamed($0.className) }
        do throws(RecordFailure) {
            guard let record = try transform(event) else { return nil }
            guard TopicName.isValid(record.topic) else {
                return .impossible("The transforms select an invalid topic.")
            }
            // If the registry accepted the envelope's schema for the subject, it could reject the rows afterward.
            if flattens, value.registersSchemas || !record.isTruncateEvent {
                return .impossible("The topic holds only flattened rows.")
            }
            return .encoded(try encode(record))
        } catch {
            guard !error.error.isRetriable, error.error.kind != .interrupted else { throw error }
            return .impossible("\(error.className): \(error.error)")
        }
    }

    /// Returns the settings of the converters that would write a struct of this record as text, although the connector
    /// has not selected `StringConverter` itself.
    func convertersWritingStructAsText(_ record: ConnectRecord) -> [String] {
        var settings: [String] = []
        if key.isInheritedStringConverter, record.key.value.struct != nil {
            settings.append(WorkerSetting.keyConverter.name)
        }
        if value.isInheritedStringConverter, record.value.value.struct != nil {
            settings.append(WorkerSetting.valueConverter.name)
        }
        return settings
    }

    func encode(_ record: ConnectRecord) throws(RecordFailure) -> ProducerRecord {
        var encoded = ProducerRecord(
            topic: Identifier(record.topic), partition: record.partition, value: nil)
        encoded.timestamp = record.timestamp.flatMap { $0 < 0 ? nil : Timestamp($0) }
        var stage = RecordFailure.Stage.headerConverter
        do throws(ConnectError) {
            encoded.headers = try encodeHeaders(of: record)
            stage = .keyConverter
            encoded.key = try key.encode(record.key, of: record)
            stage = .valueConverter
            encoded.value = try value.encode(record.value, of: record)
        } catch {
            throw converterFailure(at: stage, error)
        }
        return encoded
    }

    private func encodeHeaders(of record: ConnectRecord) throws(ConnectError) -> [RecordHeader] {
        // `==` would also accept texts that are canonically equivalent.
        if record.headers.sharesStorage(with: encodedHeaders.from),
            record.topic == encodedHeaders.topic
        {
            return encodedHeaders.to
        }
        var (encoded, size) = ([RecordHeader](), 0)
        for field in record.headers {
            let bytes = try header.converter.encodeHeader(field, topic: record.topic)
            size += bytes?.count ?? 0
            guard size <= Self.headerBytesMax else {
                throw ConnectError(
                    .data, "The record's headers exceed \(Self.headerBytesMax) bytes.")
            }
            encoded.append(
                RecordHeader(
                    key: SharedBytes(utf8: field.key), value: bytes.map { SharedBytes($0) }))
        }
        if size <= Self.reusedHeaderBytesMax {
            encodedHeaders = (record.topic, record.headers, encoded)
        }
        return encoded
    }

    /// Runs `body`, which may call `decodeNext`. Converters that use schemas abort soon after `isCancelled` starts to
    /// return true.
    func decoding<Output, Failure: Error>(
        isCancelled: @escaping @Sendable () -> Bool, _ body: () throws(Failure) -> Output
    ) throws(Failure) -> Output {
        // The raw headers keep their whole batch in memory.
        defer { decodedHeaders = ("", [], []) }
        return try SchemaCancellation.withCheck(isCancelled) { Result(catching: body) }.get()
    }

    /// Decodes a record with the converters. This method reports a cancellation as an interruption and not as a bad
    /// record, so the record is neither skipped nor written to the dead-letter topic.
    ///
    /// - Parameter convertsHeaders: False to leave the header values as raw bytes.
    func decodeNext(_ consumed: ConsumerRecord, convertsHeaders: Bool = true) throws(RecordFailure)
        -> ConnectRecord
    {
        do { return try convert(consumed, withHeaders: convertsHeaders) } catch {
            guard SchemaCancellation.isCancelled else { throw error }
            throw RecordFailure(stage: error.stage, className: error.className, error: .interrupted)
        }
    }

    /// Decodes a single record, as `decodeNext` does.
    func decode(
        _ consumed: ConsumerRecord, convertsHeaders: Bool = true,
        isCancelled: @escaping @Sendable () -> Bool
    ) throws(RecordFailure) -> ConnectRecord {
        try decoding(isCancelled: isCancelled) { () throws(RecordFailure) in
            try decodeNext(consumed, convertsHeaders: convertsHeaders)
        }
    }

    /// Decodes only the key of a record. If `isCancelled` starts to return true, the converter aborts, and this method
    /// throws `interrupted`.
    func decodeKey(of record: ProducerRecord, isCancelled: @escaping @Sendable () -> Bool)
        throws(ConnectError) -> Value
    {
        let result = SchemaCancellation.withCheck(isCancelled) {
            Result { () throws(ConnectError) in
                try key.decode(record.key, topic: record.topic.text, headers: record.headers)
            }
        }
        if case .failure = result, isCancelled() { throw .interrupted }
        return try result.get().value
    }

    private func convert(_ consumed: ConsumerRecord, withHeaders convertsHeaders: Bool)
        throws(RecordFailure) -> ConnectRecord
    {
        let topic = consumed.partition.topic.text
        var record = ConnectRecord(
            topic: topic, partition: consumed.partition.partition, value: .null,
            timestamp: consumed.timestamp.rawValue < 0 ? nil : consumed.timestamp.rawValue,
            offset: consumed.offset.rawValue)
        var stage = RecordFailure.Stage.keyConverter
        do {
            record.key = try key.decode(consumed.key, topic: topic, headers: consumed.headers)
            stage = .valueConverter
            record.value = try value.decode(consumed.value, topic: topic, headers: consumed.headers)
            stage = .headerConverter
            record.headers =
                convertsHeaders
                ? try decodeHeaders(consumed.headers, topic: topic)
                : consumed.headers.map {
                    Header(
                        String(decoding: $0.key.array, as: UTF8.self),
                        SchemaAndValue(nil, $0.value.map { .bytes($0.array) } ?? .null))
                }
        } catch {
            throw converterFailure(at: stage, error)
        }
        return record
    }

    private func decodeHeaders(_ headers: [RecordHeader], topic: String) throws(ConnectError)
        -> [Header]
    {
        if headers == decodedHeaders.from, topic == decodedHeaders.topic {
            return decodedHeaders.to
        }
        let decoded = try headers.map { field throws(ConnectError) in
            let name = String(decoding: field.key.array, as: UTF8.self)
            return Header(
                name, try header.converter.decodeHeader(field.value?.array, key: name, topic: topic)
            )
        }
        decodedHeaders = (topic, headers, decoded)
        return decoded
    }

    private func converterFailure(at stage: RecordFailure.Stage, _ error: ConnectError)
        -> RecordFailure
    {
        let name =
            stage == .keyConverter ? key.name : stage == .valueConverter ? value.name : header.name
        return RecordFailure(stage: stage, className: name, error: error)
    }
}
