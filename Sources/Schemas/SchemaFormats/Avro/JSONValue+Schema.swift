internal import TextFormats

extension JSONValue {
    /// Parses the text of a schema, in which Java's parser allows comments.
    init(schemaText text: String) throws(SchemaError) {
        let options = ParseOptions(depthMax: AvroLimits.schemaDepthMax)
        do {
            try self.init(parsing: Self.replacingCommentsWithSpaces(text), options: options)
        } catch {
            throw SchemaError(
                "The schema is not valid JSON: \(error.reason) at line \(error.line), column \(error.column)."
            )
        }
    }

    /// Replaces `//` and `/* */` comments with spaces, so that the positions in error messages stay correct.
    private static func replacingCommentsWithSpaces(_ text: String) -> String {
        let (slash, star, newline) = (UInt8(ascii: "/"), UInt8(ascii: "*"), UInt8(ascii: "\n"))
        guard text.utf8.contains(slash) else { return text }
        var bytes = Array(text.utf8)
        var (index, isInString) = (0, false)
        while index + 1 < bytes.count {
            var end = index + 1
            if bytes[index] == UInt8(ascii: "\"") {
                isInString.toggle()
            } else if isInString {
                if bytes[index] == UInt8(ascii: "\\") { end += 1 }
            } else if bytes[index] == slash {
                if bytes[end] == slash {
                    end = bytes[end...].firstIndex(of: newline) ?? bytes.count
                } else if bytes[end] == star,
                    let last = bytes.indices.dropFirst(index + 3).first(where: {
                        bytes[$0] == slash && bytes[$0 - 1] == star
                    })
                {
                    end = last + 1
                } else {
                    break
                }
                for blank in index..<end where bytes[blank] != newline {
                    bytes[blank] = UInt8(ascii: " ")
                }
            }
            index = end
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// The start of the JSON text, for an error message.
    var excerpt: String {
        let (scalars, shownMax) = (text().unicodeScalars, 80)
        return String(scalars.prefix(shownMax)) + (scalars.count > shownMax ? "..." : "")
    }

    /// The elements of an array that contains only strings.
    var strings: [String]? {
        guard let array else { return nil }
        let strings = array.compactMap(\.string)
        return strings.count == array.count ? strings : nil
    }

    func requiredMember(_ name: String) throws(SchemaError) -> JSONValue {
        guard let value = self[name] else { throw SchemaError("\(excerpt) has no \"\(name)\".") }
        return value
    }

    func requiredName() throws(SchemaError) -> String {
        guard let name = self["name"]?.string else {
            throw SchemaError("\(excerpt) needs a string as its \"name\".")
        }
        return name
    }

    /// Returns the members whose names are not reserved. If a name is repeated, the last value is used.
    func properties(except reserved: Set<String>) -> [Member] {
        var (kept, positions): ([Member], [String: Int]) = ([], [:])
        for member in members ?? [] where !reserved.contains(member.name) {
            if let position = positions[member.name] {
                kept[position] = member
            } else {
                positions[member.name] = kept.count
                kept.append(member)
            }
        }
        return kept
    }
}
