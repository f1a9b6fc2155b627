package import Bytes
package import Model
internal import Records
internal import TextFormats

/// The handling of the schema IDs in the schema registry's topic. The source cluster may have assigned more IDs after a
/// restore point. These IDs may still be in use by producers, or in records that were copied to other systems. A
/// restore therefore makes the registry skip these IDs.
package enum SchemaIDs {
    package static let topic: Identifier = "_schemas"
    /// The amount by which a restore advances the schema ID counter of each schema registry context. The restored
    /// registry then does not reuse the IDs that the source cluster assigned after the restore point.
    static let increase: Int64 = 100_000
    /// The highest value to which a restore may set the schema registry's ID counter. The limit leaves 134 million IDs
    /// for new schemas. The backup ignores IDs above the limit when it determines the highest schema ID in use.
    private static let counterMax = Int64(Int32.max) - (1 << 27)
    private static let contextsMax = 10_000
    private static let defaultContext = "."

    /// Updates `highest`, the highest schema ID of each schema registry context, with the IDs in one batch of the
    /// registry's topic. Like the registry, this method ignores records that are not JSON.
    static func raise(_ highest: inout [String: Int64], to batch: RecordBatchView)
        throws(RecordBatchError)
    {
        guard !batch.header.isControl else { return }
        var cursor = try batch.records()
        while let record = try cursor.next() {
            guard let key = record.key.flatMap(JSONValue.init(bytes:)),
                let value = record.value.flatMap(JSONValue.init(bytes:)),
                let id = (value["id"] ?? value["maxId"])?.number?.int64,
                (1...counterMax).contains(id)
            else { continue }
            let subject = key["subject"]?.string ?? ""
            let context =
                subject.hasPrefix(":.")
                ? String(subject.dropFirst().prefix { $0 != ":" }) : defaultContext
            guard highest[context] != nil || highest.count < contextsMax else { continue }
            highest[context] = max(highest[context] ?? 0, id)
        }
    }
}

extension RestorePoint {
    /// The records that a restore appends to the schema registry's topic, so that the registry does not reuse the
    /// schema IDs that were assigned after the restore point. The registry has a separate ID counter for each schema
    /// context (a namespace of schemas), and each record raises one of these counters.
    package var schemaIDReservations: [(key: SharedBytes, value: SharedBytes)] {
        SchemaIDs.reservations(after: state.highestSchemaIDs)
    }
}

extension SchemaIDs {
    static func reservations(after highest: [String: Int64])
        -> [(key: SharedBytes, value: SharedBytes)]
    {
        highest.merging([defaultContext: 0], uniquingKeysWith: max).sorted { $0.key < $1.key }.map {
            let key: JSONValue = ["keytype": "NOOP", "subject": ":\($0.key):", "magic": 0]
            let value: JSONValue = ["maxId": min($0.value + increase, counterMax)]
            return (SharedBytes(utf8: key.text()), SharedBytes(utf8: value.text()))
        }
    }
}
