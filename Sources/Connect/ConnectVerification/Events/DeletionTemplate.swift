internal import Bytes
internal import ConnectAPI

/// The template from which a repair builds the records that delete a key from a topic. The records are the input of the
/// connector's converters.
///
/// The table no longer has the row, so the template takes the row from the key's last record. It then changes the
/// fields in which the samples of an insert and of a deletion differ.
///
/// Not every converter can encode the records that it has decoded. Protobuf decodes to another schema than the
/// connector's, and CloudEvents decodes to another structure. With such a converter, the template moves the row into a
/// sample that has not passed through the converter. With any other converter, it changes the decoded record, which
/// keeps the schema with which the row was written.
struct DeletionTemplate {
    /// A connector's transforms without its converters.
    private struct Transforms<Base: EventPipeline>: EventPipeline {
        let base: Base

        func transform(_ event: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
            try base.transform(event)
        }

        func encodeValue(of record: ConnectRecord) throws(ConnectError) -> SharedBytes? {
            try base.encodeValue(of: record)
        }

        func encodeAndDecode(_ record: ConnectRecord) -> ConnectRecord { record }
    }

    private let samples: SampleRecords
    private let rowPath: [String]
    /// The headers of each record of a deletion, before the header converter has encoded them.
    private let headers: [[Header]]
    /// The path of the row in a decoded record, or nil if the converter can encode the records that it has decoded.
    private let decodedRowPath: [String]?

    /// Returns nil if the template would not reproduce the connector's own deletion of a sample row, for example
    /// because a transform copies a column into a header.
    ///
    /// - Parameter decoded: The samples of `event` after the connector's converters.
    init?(
        event: ConnectRecord, decoded: SampleRecords, writesTombstones: Bool,
        pipeline: some EventPipeline
    ) throws(ConnectError) {
        let unconverted = try SampleRecords(
            event: event, writesTombstones: writesTombstones, pipeline: Transforms(base: pipeline))
        let (input, output) = (unconverted.original.create.value, decoded.original.create.value)
        func fieldNames(_ data: SchemaAndValue) -> Set<String> {
            Set(data.value.namedFields?.map(\.name) ?? [])
        }
        let isReversible =
            output.schema.map { $0 == input.schema } ?? (fieldNames(input) == fieldNames(output))
        samples = isReversible ? decoded : unconverted
        rowPath = RecordLayout.findRowPath(in: samples)
        headers = unconverted.original.deletion.map(\.headers)
        decodedRowPath = isReversible ? nil : RecordLayout.findRowPath(in: decoded)

        let expected = samples.withOtherRow
        let last = isReversible ? expected.create.value : write(of: expected.create, at: rowPath)
        guard unconverted.withOtherRow.deletion.map(\.headers) == headers,
            values(deleting: last).map({ ValueDigest($0.value) })
                == expected.deletion.map({ ValueDigest($0.value.value) })
        else { return nil }
    }

    /// Returns the records of a deletion, such as a delete event and a tombstone. The records have no key.
    ///
    /// - Parameter last: The latest record that contains the row, as a consumer decodes it.
    func deletion(after last: ConnectRecord) -> [ConnectRecord] {
        let value = decodedRowPath.map { write(of: last, at: $0) } ?? last.value
        return zip(values(deleting: value), headers).map {
            ConnectRecord(topic: last.topic, value: $0, headers: $1)
        }
    }

    /// Returns the value of a sample insert that has the row at `path` of `record`.
    private func write(of record: ConnectRecord, at path: [String]) -> SchemaAndValue {
        let row = record.value.value[path: path] ?? .null
        func replacingRow(in value: Value, at path: ArraySlice<String>) -> Value {
            guard let name = path.first else {
                return value.struct.map { row.converted(to: $0.schema) } ?? row
            }
            let field = replacingRow(in: value[field: name] ?? .null, at: path.dropFirst())
            return value.replacingFields([name: field])
        }
        var sample = samples.withOtherMetadata.create.value
        sample.value = replacingRow(in: sample.value, at: rowPath[...])
        return sample
    }

    private func values(deleting last: SchemaAndValue) -> [SchemaAndValue] {
        let write = samples.withOtherMetadata.create.value.value
        let rows = (
            sample: ValueDigest(write[path: rowPath] ?? .null),
            deleted: last.value[path: rowPath] ?? .null
        )
        return samples.original.deletion.map { sample in
            guard !sample.value.value.isNull else { return .null }
            let value = Self.applying((write, sample.value.value), to: last.value, rows: rows)
            return SchemaAndValue(last.schema, value)
        }
    }

    /// Converts the record value `target` into the value of a delete record.
    ///
    /// Two sample records serve as a template: an insert and a delete of the same sample row. This method finds the
    /// fields in which the two samples differ, and copies these fields from the sample delete to `target`. It never
    /// adds a field or changes a field's type, because `target` may have an older schema.
    ///
    /// A field can contain a whole row, as Debezium's `before` field does. Such a field is set to the row that is being
    /// deleted, instead of the sample row.
    ///
    /// - Parameter change: The values of the sample insert and the sample delete.
    /// - Parameter rows: The hash of the sample row, and the row that is being deleted.
    private static func applying(
        _ change: (write: Value, delete: Value), to target: Value,
        rows: (sample: ValueDigest, deleted: Value)
    ) -> Value {
        var changes: [String: Value] = [:]
        for (name, old) in target.namedFields ?? [] {
            guard let written = change.write[field: name], let new = change.delete[field: name],
                ValueDigest(new) != ValueDigest(written)
            else { continue }
            if ValueDigest(new) == rows.sample {
                // This field holds the whole deleted row, as Debezium's `before` field does. The value `new` comes from
                // a sample record, so it contains only a sample row. Use the row that is really being deleted instead.
                changes[name] = rows.deleted
            } else if new.namedFields != nil {
                changes[name] = applying((written, new), to: old, rows: rows)
            } else if let schema = target.struct?.schema.field(name)?.schema {
                if new.isNull ? schema.isOptional : new.kind == schema.kind { changes[name] = new }
            } else {
                changes[name] = new
            }
        }
        return target.replacingFields(changes)
    }
}
