internal import Bytes
internal import ClientRuntime
internal import Model
internal import Records
internal import RegistryClient
internal import SchemaFormats
internal import TextFormats
internal import ToolKit

/// The result of reading a topic's records with a candidate schema.
struct RecordCheck {
    /// A record that the candidate rejects or misreads.
    struct Failure {
        let partition: Int32
        let offset: Int64
        let cause: String
        /// The record as its own schema decodes it, if it does.
        let record: String?
    }

    /// The number of failures that are kept as examples.
    private static let examplesMax = 5
    private static let exampleCharactersMax = 500

    let topic: Identifier
    private(set) var checked = 0
    private(set) var failed = 0
    private(set) var examples: [Failure] = []

    init(topic: Identifier) { self.topic = topic }

    var isReadable: Bool { failed == 0 }

    /// Checks the key or the value of a record. Null passes, because serializers do not apply a schema to it.
    ///
    /// - Parameter writerSchema: Returns the schema with which a record was written.
    /// - Throws: If the registry is unavailable or denies access, so that the result would be wrong.
    mutating func add(
        _ record: ConsumerRecord, isKey: Bool, candidate: AnySchema,
        writerSchema: (SchemaIdentifier) throws(RegistryClientError) -> AnySchema
    ) throws(RegistryClientError) {
        checked += 1
        guard let data = isKey ? record.key : record.value else { return }
        let name = SharedBytes(utf8: isKey ? SchemaFraming.keyHeader : SchemaFraming.valueHeader)
        let header = record.headers.last { $0.key == name }?.value
        var source: (schema: AnySchema, payload: ArraySlice<UInt8>)?
        do {
            let (identifier, payload) = try SchemaFraming.split(data.array, header: header?.array)
            let writer = try writerSchema(identifier)
            source = (writer, payload)
            try candidate.checkReadable(payload: payload, writer: writer)
        } catch {
            if let error = error as? RegistryClientError, error.errorCode != 40403,
                error.kind != .invalidSchema
            {
                throw error
            }
            failed += 1
            guard examples.count < Self.examplesMax else { return }
            examples.append(
                Failure(
                    partition: record.partition.partition, offset: record.offset.rawValue,
                    cause: "\(error)",
                    record: source.flatMap { Self.text(of: $0.payload, schema: $0.schema) }))
        }
    }

    /// Returns nil for a corrupt payload, which the cause of the failure describes.
    private static func text(of payload: ArraySlice<UInt8>, schema: AnySchema) -> String? {
        do {
            return String(try schema.decode(payload: payload).text().prefix(exampleCharactersMax))
        } catch { return nil }
    }

    var lines: [String] {
        guard failed > 0 else {
            return ["", "The schema can read all \(checked) records of topic \(topic)."]
        }
        return [
            "", "The schema cannot read \(failed) of the \(checked) records of topic \(topic).",
        ]
            + examples.flatMap { failure in
                ["  Partition \(failure.partition), offset \(failure.offset): \(failure.cause)"]
                    + (failure.record.map { ["    " + $0] } ?? [])
            }
    }

    var json: JSONValue {
        let examples = examples.map {
            JSONValue(fields: [
                "partition": .integer($0.partition),
                "offset": .integer($0.offset),
                "cause": .string($0.cause), "record": $0.record.map(JSONValue.string) ?? .null,
            ])
        }
        return JSONValue(fields: [
            "topic": .string(topic.text), "checked": .integer(checked),
            "failed": .integer(failed), "examples": .array(examples),
        ])
    }
}

extension SchemasCommand {
    /// The number of unknown schema IDs that are remembered, so that each is requested only once.
    private static let unknownIDsMax = 10_000

    /// Reads the committed records that `--topic` has now, with the schema as the reader's schema.
    func checkRecords(with definition: SchemaDefinition, subject: String) async throws(ToolFailure)
        -> RecordCheck
    {
        let candidate: AnySchema
        do {
            candidate = try registry.client.parse(definition, subject: subject, isNew: true)
        } catch { throw registry.failure(error) }
        let (topic, client) = (
            try arguments.requiredIdentifier("topic"), try host.clientConfiguration(arguments)
        )
        let limit = Int(try arguments.number("max-records", in: 1...Int64.max) ?? .max)
        let ranges = try await BoundedReader.offsetRanges(of: topic, client, on: host).mapValues {
            $0.suffix(limit)
        }
        let reader = try await BoundedReader(ranges, client, on: host)
        var check = RecordCheck(topic: topic)
        var unknown: [SchemaIdentifier: RegistryClientError] = [:]
        func writerSchema(_ identifier: SchemaIdentifier) throws(RegistryClientError) -> AnySchema {
            if let error = unknown[identifier] { throw error }
            do { return try registry.client.schema(identifier, subject: subject) } catch {
                if unknown.count < Self.unknownIDsMax { unknown[identifier] = error }
                throw error
            }
        }
        while let batch = try await reader.next() {
            do {
                for record in batch.records {
                    try check.add(
                        record, isKey: arguments.has("key"), candidate: candidate,
                        writerSchema: writerSchema)
                }
            } catch {
                throw registry.failure(error)
            }
        }
        await reader.close()
        return check
    }
}
