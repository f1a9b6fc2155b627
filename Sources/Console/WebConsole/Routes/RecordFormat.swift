internal import Bytes
internal import Model
internal import Records
internal import TextFormats

/// The text forms of records: the summaries for the record browser, and the export formats.
enum RecordFormat {
    /// One JSON object per line. Data that is not UTF-8 appears as an object with the member `base64`.
    case jsonl
    /// RFC 4180. Data that is not UTF-8 appears as base64 after the prefix `base64:`.
    case csv

    private static let shownBytesMax = 64 << 10
    private static let shownHeadersMax = 100
    /// The maximum total size in bytes of the header names and values that the console shows for one record.
    private static let shownHeaderBytesMax = 1 << 20

    @RecordScanActor static func recordSummariesJSON(of records: [FoundRecord]) -> [JSONValue] {
        records.map { found in
            let shown = found.record.headers.prefix(shownHeadersMax)
            let limit = min(shownBytesMax, shownHeaderBytesMax / max(1, 2 * shown.count))
            let headers = shown.map { header in
                object([
                    "name": headerName(of: header, bytesMax: limit),
                    "value": header.value.map { dataSummary(of: $0, nil, bytesMax: limit) },
                ])
            }
            return object([
                "partition": found.partition, "offset": found.record.offset,
                "timestamp": found.record.timestamp,
                "key": found.record.key.map { dataSummary(of: $0, found.decodedKey) },
                "value": found.record.value.map { dataSummary(of: $0, found.decodedValue) },
                "headers": headers,
            ])
        }
    }

    private static func headerName(of header: RecordHeader, bytesMax: Int = shownBytesMax) -> String
    {
        String(decoding: header.key[0..<min(header.key.count, bytesMax)].array, as: UTF8.self)
    }

    private static func dataSummary(
        of data: SharedBytes, _ decoded: DecodedData?, bytesMax: Int = shownBytesMax
    ) -> JSONValue {
        var count = min(data.count, bytesMax)
        // Do not cut a UTF-8 sequence, which has at most three continuation bytes.
        while count < data.count, count > bytesMax - 3, data[count] & 0xC0 == 0x80 {
            count -= 1
        }
        let text = data[0..<count].utf8
        var json = count == data.count ? text.flatMap(indentedJSON) : nil
        var (schema, schemaError) = (JSONValue?.none, String?.none)
        if case .json(_, let id, let type, let name) = decoded {
            schema = object(["id": id, "type": type, "name": name])
        }
        switch decoded {
        case .json(let value, _, _, _), .withoutSchema(let value):
            if value.utf8.count <= 4 * shownBytesMax {
                json = indentedJSON(value) ?? value
            } else {
                schemaError =
                    "The decoded value is too large to show. Export the record to see the value."
            }
        case .failure(let cause): schemaError = cause
        case nil: break
        }
        return object([
            "size": data.count, "truncated": count < data.count, "text": text,
            "base64": text == nil ? data[0..<count].base64 : nil as String?, "json": json,
            "schema": schema, "schemaError": schemaError,
        ])
    }

    /// Returns the indented form of a JSON object or array, or nil for any other text. Numbers keep all their digits.
    static func indentedJSON(_ text: String) -> String? {
        guard let first = text.utf8.first(where: { $0 > 0x20 }), "{[".utf8.contains(first)
        else {
            return nil
        }
        do {
            let value = try JSONValue(parsing: text, options: .init(depthMax: 24))
            let indented = value.text(layout: .pretty)
            // Return the original text if indentation makes it much larger, as it does for deeply nested JSON.
            let bytesMax: Int = 4 * text.utf8.count + 512
            return indented.utf8.count <= bytesMax ? indented : text
        } catch {
            return nil
        }
    }

    /// Returns the text of the export file and its number of records. Records that exceed a size limit are omitted.
    @RecordScanActor func exportFile(_ records: [FoundRecord], limits: RecordLimits) -> (
        text: String, count: Int
    ) {
        var text = self == .csv ? "partition,offset,timestamp,key,value,headers\r\n" : ""
        var count = 0
        for found in records where found.size <= limits.exportedRecordBytes {
            guard text.utf8.count < limits.exportBytes else { break }
            count += 1
            let record = found.record
            let headers = record.headers.map {
                object(["name": Self.headerName(of: $0), "value": Self.exportedJSON($0.value, nil)])
            }
            let row: [(String, JSONValue)] = [
                ("partition", found.partition.browserValue),
                ("offset", .number(JSONNumber(record.offset.rawValue))),
                ("timestamp", .number(JSONNumber(record.timestamp.rawValue))),
                ("key", Self.exportedJSON(record.key, found.decodedKey)),
                ("value", Self.exportedJSON(record.value, found.decodedValue)),
                ("headers", headers.browserValue),
            ]
            text +=
                self == .csv
                ? row.map { Self.csvCell($1) }.joined(separator: ",") + "\r\n"
                : object(entries: row).text() + "\n"
        }
        return (text, count)
    }

    private static func exportedJSON(_ data: SharedBytes?, _ decoded: DecodedData?) -> JSONValue {
        guard let data else { return .null }
        if let text = decoded?.json { return .string(text) }
        return data.utf8?.browserValue ?? object(["base64": data.base64])
    }

    private static func csvCell(_ value: JSONValue) -> String {
        if value == .null { return "" }
        if let number = value.number { return number.text }
        let text = value.string ?? value["base64"]?.string.map { "base64:" + $0 } ?? value.text()
        return CSVField.quoted(text)
    }
}
