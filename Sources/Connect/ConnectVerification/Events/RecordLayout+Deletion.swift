package import ConnectAPI

/// The methods that build the delete records with which a repair removes a key from a topic.
///
/// The connector normally builds a delete record from the table row, but here the row no longer exists. The repair
/// therefore takes the key's last record in the topic, and changes some of its fields. To learn which fields to change,
/// the repair compares two samples: the record for an insert of a row, and the record for a deletion of that row.
extension RecordLayout {
    /// Tests `deletion(after:)` on a sample row. That method builds the Kafka records that represent a row's deletion.
    /// Returns true if these records match what the connector itself produces when the sample row is deleted.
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
