package import ConnectAPI

/// The methods that build the delete records with which a repair removes a key from a topic.
///
/// The connector normally builds a delete record from the table row, but here the row no longer exists. The repair
/// therefore takes the key's last record in the topic, and changes some of its fields. To learn which fields to change,
/// the repair compares two samples: the record for an insert of a row, and the record for a deletion of that row.
extension RecordLayout {
    /// Tests `deletion(after:)` on a sample row. That method builds the records that announce the deletion of a row.
    /// Returns true if these records equal the records that the connector's transforms and converters produce for the
    /// same deletion.
    func reproducesSampleDeletion() -> Bool {
        let expected = samples.withOtherRow
        return deletion(after: expected.create).elementsEqual(expected.deletion) {
            ValueDigest($0.value.value) == ValueDigest($1.value.value) && $0.headers == $1.headers
        }
    }

    /// Builds the records that tell the topic's consumers that a database row was deleted, such as a delete event and a
    /// tombstone. The records are not encoded yet.
    ///
    /// - Parameter last: The latest record that contains the row.
    package func deletion(after last: ConnectRecord) -> [ConnectRecord] {
        let write = samples.withOtherMetadata.create.value.value
        let rows = (
            sample: ValueDigest(write[path: rowPath] ?? .null),
            deleted: last.value.value[path: rowPath] ?? .null
        )
        return samples.original.deletion.map { sample in
            var record = last
            record.headers = sample.headers
            guard !sample.value.value.isNull else { return record.tombstone }
            record.value.value = Self.applying(
                (write, sample.value.value), to: last.value.value, rows: rows)
            return record
        }
    }

    /// Converts the record value `target` into the value of a delete record.
    ///
    /// Two sample records, an insert and a delete of the same row, show which fields a delete changes. This method
    /// changes the same fields in `target`. It adds no field and changes no field's type, because `target` may have an
    /// older schema.
    ///
    /// - Parameter change: The values of the sample insert record and of the sample delete record.
    /// - Parameter rows: `sample` is the hash of the row in the sample records, and `deleted` is the row that is being
    ///   deleted. A field of the sample delete record can hold the whole sample row, as Debezium's `before` field does.
    ///   This method sets such a field to `deleted`.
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
                // This field of a delete record holds the whole deleted row, like Debezium's `before` field. The sample
                // record has the sample row here, so substitute the row that is really being deleted.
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
