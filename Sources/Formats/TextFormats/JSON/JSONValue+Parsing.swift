public import Bytes

extension JSONValue {
    /// The limits that the parser applies in addition to the grammar.
    public struct ParseOptions: Hashable, Sendable {
        /// The maximum depth of a value, where the top-level value has depth 1. Parsing, writing and comparing are
        /// recursive, so this limit bounds their stack usage.
        public var depthMax: Int
        /// Whether an object may repeat a member name. If it does, a lookup returns the last value.
        public var allowsDuplicateNames: Bool

        public init(depthMax: Int = 64, allowsDuplicateNames: Bool = true) {
            self.depthMax = depthMax
            self.allowsDuplicateNames = allowsDuplicateNames
        }
    }

    /// A syntax error or an exceeded limit, and its position in the input.
    public struct ParseError: Error, Hashable, Sendable, CustomStringConvertible {
        public let reason: String
        /// The number of Unicode scalars before the error.
        public let position: Int
        /// The line of the error, starting at 1.
        public let line: Int
        /// The column of the error in Unicode scalars, starting at 1.
        public let column: Int

        public var description: String { "not JSON: \(reason) at character \(position)" }
    }

    /// Parses one JSON document, which may be untrusted. The caller limits the size of `text`.
    ///
    /// The grammar is exactly that of RFC 8259. The parser also rejects unpaired surrogate escapes, and documents whose
    /// strings together exceed a `UnicodeNormalizationBudget` (about a million non-ASCII scalars).
    public init(parsing text: String, options: ParseOptions = ParseOptions()) throws(ParseError) {
        var parser = JSONParser(text, options: options)
        self = try parser.document()
    }

    /// Parses UTF-8 text. Returns nil if it is not JSON.
    public init?(bytes: SharedBytes) {
        guard let text = bytes.utf8 else { return nil }
        do { try self.init(parsing: text) } catch { return nil }
    }
}
