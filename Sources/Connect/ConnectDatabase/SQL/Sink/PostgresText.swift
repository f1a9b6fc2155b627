internal import ConnectAPI
internal import TextFormats

/// Encoders for the text formats of PostgreSQL types that have no counterpart in Connect.
enum PostgresText {
    /// Returns an array in PostgreSQL's text format. A nil element becomes NULL.
    static func array(_ elements: [String?]) -> String {
        "{\(elements.map(quoted).joined(separator: ","))}"
    }

    /// Returns the text of an `hstore`. Debezium represents this type as a map of strings or as a JSON object.
    static func hstore(_ value: Value) -> String? {
        guard let members = value.stringMapJSON?.members else { return nil }
        return members.map { member in
            let text = member.value == .null ? nil : member.value.string ?? member.value.text()
            return "\(quoted(member.name))=>\(quoted(text))"
        }.joined(separator: ",")
    }

    /// Converts an ISO 8601 date or timestamp. In ISO 8601, a year after 9999 has a plus sign, and the year 0 is 1 BC.
    /// PostgreSQL accepts neither notation. Other texts, such as `infinity`, are returned unchanged.
    static func date(iso8601 text: String) -> String {
        guard let yearEnd = text.utf8.dropFirst().firstIndex(of: UInt8(ascii: "-")),
            let year = Int32(text[..<yearEnd]), !(1...9_999).contains(year)
        else { return text }
        guard year < 1 else { return "\(year)\(text[yearEnd...])" }
        let digits = String(1 - Int(year))
        return String(repeating: "0", count: max(4 - digits.count, 0))
            + "\(digits)\(text[yearEnd...]) BC"
    }

    static func interval(microseconds: Int64) -> String {
        let fraction = String(1_000_000 + microseconds.magnitude % 1_000_000).dropFirst()
        let (hours, seconds) = (microseconds.magnitude / 1_000_000).quotientAndRemainder(
            dividingBy: 3_600)
        return "\(microseconds < 0 ? "-" : "")\(hours):\(seconds / 60):\(seconds % 60).\(fraction)"
    }

    /// Returns the digits of a bit string, with leading zeros up to `length` digits.
    static func bits(littleEndian bytes: [UInt8], length: Int) -> String {
        let digits = bytes.reversed().map { String(256 + Int($0), radix: 2).dropFirst() }.joined()
            .drop { $0 == "0" }
        return String(repeating: "0", count: max(length - digits.count, 0)) + digits
    }

    private static func quoted(_ text: String?) -> String {
        let escaped = text?.utf8.flatMap {
            #""\"#.utf8.contains($0) ? [UInt8(ascii: "\\"), $0] : [$0]
        }
        return escaped.map { "\"\($0[...].string)\"" } ?? "NULL"
    }
}

extension Value {
    /// A map of strings as a JSON object, or a string parsed as JSON. The result is nil for any other value.
    var stringMapJSON: JSONValue? {
        if let string {
            // Return nil for invalid JSON. The caller then sends the string unchanged, and the database validates it.
            do { return try JSONValue(parsing: string) } catch { return nil }
        }
        guard case .map(let entries) = self,
            entries.allSatisfy({
                $0.key.string != nil && ($0.value.string != nil || $0.value.isNull)
            })
        else { return nil }
        return .object(
            entries.map {
                JSONValue.Member(
                    name: $0.key.string ?? "", value: $0.value.string.map(JSONValue.string) ?? .null
                )
            })
    }
}
