internal import Bytes
internal import ClientRuntime
internal import ConnectAPI
internal import ConnectCore
internal import HTTP
internal import Model
internal import Records
internal import TextFormats

/// A dry run, which applies a connector's transforms to a sample record without starting the connector.
///
/// A dry run has no side effects. It does not serialize the result, because a converter may register a schema. Config
/// provider variables are resolved only in converter settings other than `schema.content`. In any other setting, a
/// transform or a schema's default value could copy a secret into the response.
final class TransformDryRun {
    /// The maximum size in bytes of the JSON of all records in a response.
    private static let responseBytesMax = 16 << 20

    private var responseBytes = 0
    private let pipeline: RecordPipeline
    private let secrets: [String]
    /// The converters between the JSON of requests and responses and Connect's data model.
    private let json: (plain: any Converter, enveloped: any Converter)
    private let defaultTopic: String
    private let cancellation: RequestCancellation

    init(_ raw: JobSettings, worker: Worker, cancellation: RequestCancellation) throws(ConnectError)
    {
        self.cancellation = cancellation
        let plugin = try worker.plugin(for: raw)
        let prefixes = ["key.converter", "value.converter", "header.converter"]
        let converters = try ResolvedSettings(
            raw.filter {
                prefixes.contains(where: $0.key.hasPrefix) && !$0.key.hasSuffix(".schema.content")
            },
            worker: worker.config.properties)
        secrets = converters.secrets(plugin.descriptor.config)
        do {
            let config = try ConnectorSetting.common.parse(raw.merging(converters.values) { $1 })
            pipeline = try RecordPipeline(config, worker: worker.config, plugins: worker.plugins)
        } catch {
            throw ConnectError(.config, "\(error)".masking(secrets))
        }
        func jsonConverter(schemas: Bool) throws(ConnectError) -> any Converter {
            let settings = [
                "schemas.enable": "\(schemas)", "decimal.format": "NUMERIC",
                "replace.null.with.default": "false",
            ]
            return try worker.plugins.makeConverter(
                "JsonConverter", properties: settings, isKey: false)
        }
        json = (try jsonConverter(schemas: false), try jsonConverter(schemas: true))
        let topics = (raw["topics"] ?? raw["topic"] ?? "").split(separator: ",")
        defaultTopic = topics.first?.trimmedAsInJava ?? "sample"
    }

    /// Returns the input record and the result of each transform. The list ends if the record is dropped or rejected.
    func runTransforms(on sample: JSONValue) throws -> [JSONValue] {
        var record: ConnectRecord
        do { record = try self.parseRecord(from: sample) } catch let failure as RecordFailure {
            return [stepJSON("input", failure.className, "failed", error: failure.error)]
        }
        var steps = [stepJSON("input", nil, "read", record: try recordJSON(record))]
        for transform in pipeline.steps {
            do throws(ConnectError) {
                guard !cancellation.isCancelled else { throw .interrupted }
                let applies = try transform.applies(to: record)
                guard let next = applies ? try transform.apply(to: record) : record else {
                    return steps + [stepJSON(transform.alias, transform.className, "dropped")]
                }
                record = next
                let outcome = applies ? "applied" : "skipped"
                steps.append(
                    stepJSON(
                        transform.alias, transform.className, outcome,
                        record: try recordJSON(record)))
            } catch {
                return steps + [
                    stepJSON(transform.alias, transform.className, "failed", error: error)
                ]
            }
        }
        return steps
    }

    private func stepJSON(
        _ name: String, _ className: String?, _ outcome: String, record: JSONValue = .null,
        error: ConnectError? = nil
    ) -> JSONValue {
        JSONValue(fields: [
            "name": .string(name), "class": .nullable(className), "outcome": .string(outcome),
            "record": record, "error": .nullable(error?.description.masking(secrets)),
        ])
    }

    // MARK: Records in JSON

    private func parseRecord(from sample: JSONValue) throws -> ConnectRecord {
        guard sample["value"] != nil else {
            throw RequestError(
                400, "The sample record must be an object with a member named value.")
        }
        let topic = sample["topic"]?.string ?? defaultTopic
        let partition = Int32(clamping: sample["partition"]?.number?.int64 ?? 0)
        let offset = sample["offset"]?.number?.int64 ?? 0
        let timestamp = sample["timestamp"]?.number?.int64
        let headers = (sample["headers"]?.array ?? []).map {
            (key: $0["key"]?.string ?? "", value: $0["value"])
        }
        guard sample["encoding"]?.string == "base64" else {
            return ConnectRecord(
                topic: topic, partition: partition, key: try parseValue(sample["key"]),
                value: try parseValue(sample["value"]), timestamp: timestamp,
                headers: try headers.map { Header($0.key, try parseValue($0.value)) },
                offset: offset)
        }
        return try pipeline.decode(
            ConsumerRecord(
                partition: TopicPartition(SinkPartition(topic: topic, partition: partition)),
                offset: Offset(offset), timestamp: Timestamp(timestamp ?? -1),
                timestampType: .createTime, leaderEpoch: .none,
                key: try decodeBase64(sample["key"]), value: try decodeBase64(sample["value"]),
                headers: try headers.map {
                    RecordHeader(key: SharedBytes(utf8: $0.key), value: try decodeBase64($0.value))
                }), isCancelled: { [cancellation] in cancellation.isCancelled })
    }

    private func decodeBase64(_ value: JSONValue?) throws(RequestError) -> SharedBytes? {
        guard let value, value != .null else { return nil }
        guard let bytes = value.string.flatMap(SharedBytes.init(base64:)) else {
            throw RequestError(
                400, "The sample record has a key, value or header that is not Base64.")
        }
        return bytes
    }

    /// Converts plain JSON, or an envelope of JsonConverter with the members `schema` and `payload`.
    private func parseValue(_ value: JSONValue?) throws(RequestError) -> SchemaAndValue {
        guard let value else { return .null }
        let isEnvelope = value.members?.map(\.name).sorted() == ["payload", "schema"]
        do {
            return try (isEnvelope ? json.enveloped : json.plain).decode(
                value.bytes.array, topic: defaultTopic)
        } catch {
            throw RequestError(400, "The sample record is invalid. \(error)")
        }
    }

    private func recordJSON(_ record: ConnectRecord) throws(ConnectError) -> JSONValue {
        func envelopeJSON(_ data: SchemaAndValue) throws(ConnectError) -> JSONValue? {
            guard !cancellation.isCancelled else { throw .interrupted }
            let bytes = try json.enveloped.encode(data, topic: record.topic)
            // Count at least 64 bytes, because even a header without a value takes space in the response.
            responseBytes += max(bytes?.count ?? 0, 64)
            guard responseBytes <= Self.responseBytesMax else {
                throw ConnectError(
                    .config, "The records of the dry run exceed \(Self.responseBytesMax) bytes.",
                    remedy: "Use a smaller sample record.")
            }
            return bytes.flatMap { JSONValue(bytes: SharedBytes($0)) }
        }
        let (key, value) = (try envelopeJSON(record.key), try envelopeJSON(record.value))
        let headers = try record.headers.map { header throws(ConnectError) in
            JSONValue(fields: [
                "key": .string(header.key),
                "value": try envelopeJSON(header.value)?["payload"] ?? .null,
            ])
        }
        return JSONValue(fields: [
            "topic": .string(record.topic),
            "partition": record.partition.map { .integer($0) } ?? .null,
            "timestamp": record.timestamp.map { .integer($0) } ?? .null, "headers": .array(headers),
            "key": key?["payload"] ?? .null, "value": value?["payload"] ?? .null,
            "keySchema": key?["schema"] ?? .null, "valueSchema": value?["schema"] ?? .null,
        ])
    }
}
