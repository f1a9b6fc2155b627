internal import Bytes
internal import Records
internal import TextFormats

extension FieldFilter {
    /// Returns whether all conditions hold for a record, or nil if its key or value is larger than `bytesMax`.
    func matches(_ found: FoundRecord, bytesMax: Int) -> Bool? {
        if hasCondition(on: .headers) {
            let members = found.record.headers.map {
                JSONValue.Member(
                    name: $0.key.utf8 ?? "", value: $0.value?.utf8.map(JSONValue.string) ?? .null)
            }
            guard matches(.headers, .object(members)) else { return false }
        }
        let parts = [
            (RecordPart.key, found.record.key, found.decodedKey),
            (.value, found.record.value, found.decodedValue),
        ]
        for (root, data, decoded) in parts where hasCondition(on: root) {
            guard decoded?.json?.utf8.count ?? data?.count ?? 0 <= bytesMax else {
                return nil
            }
            var isAvro = false
            if case .json(_, _, "AVRO", _) = decoded { isAvro = true }
            // Binary data that could not be decoded has no fields.
            guard let text = decoded?.json ?? (data == nil ? "null" : data?.utf8),
                matches(root, Self.parseAsJSONOrString(text), hasUnionLabels: isAvro)
            else { return false }
        }
        return true
    }

    /// Parses text as JSON. Text that is not JSON becomes a single string value.
    private static func parseAsJSONOrString(_ text: String) -> JSONValue {
        do { return try JSONValue(parsing: text) } catch { return .string(text) }
    }
}
