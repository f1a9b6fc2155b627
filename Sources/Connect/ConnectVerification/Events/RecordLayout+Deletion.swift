package import ConnectAPI

/// The methods that build the delete records with which a repair removes a key from a topic.
///
/// The connector normally builds a delete record from the table row, but here the row no longer exists. The repair
/// therefore takes the key's last record in the topic, and changes some of its fields. To learn which fields to change,
/// the repair compares two samples: the record for an insert of a row, and the record for a deletion of that row.
extension RecordLayout {
    /// Returns true if `deletion(after:)` builds the correct delete records for a sample row. The correct records are
    /// the records that the connector's transforms and converters produce when that row is deleted.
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
    /// The method learns what a delete looks like from two sample records: an insert and a delete of the same sample
    /// row. It finds the fields in which the two samples differ, and copies these fields from the sample delete to
    /// `target`. It never adds a field or changes a field's type, because `target` may have an older schema.
    ///
    /// - Parameter change: The values of the sample insert and the sample delete.
    /// - Parameter rows: `sample` is the hash of the sample row, and `deleted` is the row to delete. A field of the
    ///   sample delete can contain the whole sample row, as Debezium's `before` field does. In `target`, the method
    ///   sets such a field to `deleted`.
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
                // In the sample delete, this field holds the whole sample row, as Debezium's `before` field does.
                // Copying the field would name the wrong row, so write the row that is really being deleted.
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
