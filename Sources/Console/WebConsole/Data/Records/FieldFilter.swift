internal import TextFormats

/// Conditions on the fields of a record, such as `value.total > 100 and headers.source = web`.
///
/// A filter only compares values, so its cost is linear in the size of the record. docs/console-api.md has the grammar.
struct FieldFilter: Sendable {
    struct SyntaxError: Error, Hashable {
        let message: String
    }

    enum RecordPart: String {
        case key, value, headers
    }

    enum Comparison: String, CaseIterable {
        // The parser tries the cases in order, so `<=` and `>=` must come before `<` and `>`.
        case notEqual = "!="
        case lessOrEqual = "<="
        case greaterOrEqual = ">="
        case equal = "="
        case less = "<"
        case greater = ">"
        case contains = "contains"
        case exists = "exists"
    }

    struct Condition {
        let root: RecordPart
        /// The names of nested members. A name that is a number also selects an element of an array.
        let path: [String]
        let comparison: Comparison
        /// The operand without its quotes.
        let operand: String
        /// True if the operand was quoted, which makes it match only strings.
        let isQuoted: Bool
    }

    private static let conditionsMax = 10

    let conditions: [Condition]

    init(parsing text: String) throws(SyntaxError) {
        var parser = FilterParser(rest: text[...])
        var conditions: [Condition] = []
        repeat {
            conditions.append(try parser.parseCondition())
        } while parser.consume(word: "and")
        guard parser.isAtEnd else {
            throw parser.syntaxError(expecting: "“and” or the end of the filter")
        }
        guard conditions.count <= Self.conditionsMax else {
            throw SyntaxError(message: "A filter has at most \(Self.conditionsMax) conditions.")
        }
        self.conditions = conditions
    }

    func hasCondition(on root: RecordPart) -> Bool { conditions.contains { $0.root == root } }

    /// Returns true if all conditions on `root` hold for `document`.
    ///
    /// - Parameter hasUnionLabels: True for Avro's JSON encoding, in which an object with one member can be the label
    ///   of a union's branch. A path may omit such labels.
    func matches(_ root: RecordPart, _ document: JSONValue, hasUnionLabels: Bool = false) -> Bool {
        conditions.allSatisfy { condition in
            guard condition.root == root else { return true }
            var fields: [JSONValue] = []
            Self.collectFieldValues(
                document, at: condition.path[...], hasUnionLabels, into: &fields)
            return condition.isSatisfied(by: fields)
        }
    }

    /// Appends the values at `path`. If the path crosses an array without an index, all elements are searched.
    private static func collectFieldValues(
        _ value: JSONValue, at path: ArraySlice<String>, _ hasUnionLabels: Bool,
        into fields: inout [JSONValue]
    ) {
        var (children, rest) = ([JSONValue](), path)
        if let elements = value.array, let index = path.first.flatMap({ Int($0) }) {
            (children, rest) = (
                elements.indices.contains(index) ? [elements[index]] : [], path.dropFirst()
            )
        } else if let elements = value.array {
            children = elements
        } else if let members = value.members {
            children = members.filter { $0.name == path.first }.map(\.value)
            if !children.isEmpty {
                rest = path.dropFirst()
            } else if hasUnionLabels, members.count == 1 {
                children = [members[0].value]
            }
        }
        if path.isEmpty { fields.append(value) }
        for child in children { collectFieldValues(child, at: rest, hasUnionLabels, into: &fields) }
    }
}

extension FieldFilter.Condition {
    /// Returns true if the values of a field satisfy the condition. `!=` holds if the field exists and no value equals
    /// the operand. Every other comparison needs one matching value.
    fileprivate func isSatisfied(by fields: [JSONValue]) -> Bool {
        switch comparison {
        case .exists: return fields.contains { $0 != .null }
        case .contains:
            let pattern = BytePattern(operand)
            return fields.contains { $0.string.map { pattern.occurs(in: Array($0.utf8)) } ?? false }
        case .notEqual: return !fields.isEmpty && !fields.contains { compareWithOperand($0) == 0 }
        case .equal: return fields.contains { compareWithOperand($0) == 0 }
        case .less: return fields.contains { compareWithOperand($0) == -1 }
        case .greater: return fields.contains { compareWithOperand($0) == 1 }
        case .lessOrEqual: return fields.contains { [-1, 0].contains(compareWithOperand($0)) }
        case .greaterOrEqual: return fields.contains { [0, 1].contains(compareWithOperand($0)) }
        }
    }

    /// Returns -1, 0 or 1 if `field` is less than, equal to or greater than the operand, and nil if the two values have
    /// no order.
    private func compareWithOperand(_ field: JSONValue) -> Int? {
        func threeWayComparison<Value: Comparable>(_ left: Value?, _ right: Value?) -> Int? {
            guard let left, let right else { return nil }
            return left == right ? 0 : left < right ? -1 : 1
        }
        // Protobuf's JSON mapping writes 64-bit integers as strings, so an unquoted number also matches a string.
        if !isQuoted, let right = JSONNumber(text: operand) {
            guard let left = field.number ?? field.string.flatMap(JSONNumber.init(text:)) else {
                return nil
            }
            return threeWayComparison(left.int64, right.int64)
                ?? threeWayComparison(left.double, right.double)
        }
        if let text = field.string {
            guard !text.utf8.elementsEqual(operand.utf8) else { return 0 }
            return text.utf8.lexicographicallyPrecedes(operand.utf8) ? -1 : 1
        }
        let keyword = field == .null ? "null" : field.bool.map { String($0) }
        return !isQuoted && keyword == operand ? 0 : nil
    }
}

extension FieldFilter {
    private struct FilterParser {
        var rest: Substring

        var isAtEnd: Bool { rest.allSatisfy(\.isWhitespace) }

        func syntaxError(expecting what: String) -> SyntaxError {
            let place =
                isAtEnd ? "at its end" : "at “\(rest.drop(while: \.isWhitespace).prefix(20))”"
            return SyntaxError(message: "The filter needs \(what) \(place).")
        }

        mutating func parseCondition() throws(SyntaxError) -> Condition {
            rest = rest.drop(while: \.isWhitespace)
            let word = rest.prefix(while: \.isLetter)
            guard let root = RecordPart(rawValue: String(word)) else {
                throw syntaxError(expecting: "a field that starts with key, value or headers")
            }
            rest = rest[word.endIndex...]
            var path: [String] = []
            while rest.first == "." {
                rest.removeFirst()
                path.append(try parseToken("a field name", endingAt: ".=!<>").text)
            }
            guard let comparison = Comparison.allCases.first(where: { consume(word: $0.rawValue) })
            else { throw syntaxError(expecting: "one of =, !=, <, <=, >, >=, contains and exists") }
            rest = rest.drop(while: \.isWhitespace)
            let operand =
                comparison == .exists ? ("", false) : try parseToken("a value", endingAt: "=")
            return Condition(
                root: root, path: path, comparison: comparison, operand: operand.0,
                isQuoted: operand.1)
        }

        /// Consumes an operator or a keyword. A keyword must end at a space or at the end of the filter.
        mutating func consume(word: String) -> Bool {
            let start = rest.drop(while: \.isWhitespace)
            let after = start.dropFirst(word.count)
            guard start.hasPrefix(word),
                word.first?.isLetter == false || after.first?.isWhitespace != false
            else { return false }
            rest = after
            return true
        }

        /// Consumes a JSON string, or the characters before the next space or delimiter.
        private mutating func parseToken(_ what: String, endingAt delimiters: String)
            throws(SyntaxError) -> (text: String, isQuoted: Bool)
        {
            guard rest.first == "\"" else {
                let word = rest.prefix { !$0.isWhitespace && !delimiters.contains($0) }
                guard !word.isEmpty else { throw syntaxError(expecting: what) }
                rest = rest[word.endIndex...]
                return (String(word), false)
            }
            var isEscaped = false
            let end = rest.dropFirst().firstIndex { character in
                defer { isEscaped = !isEscaped && character == "\\" }
                return !isEscaped && character == "\""
            }
            guard let end else { throw syntaxError(expecting: "a closing quote for the text") }
            do {
                let text = try JSONValue(parsing: String(rest[...end])).string ?? ""
                rest = rest[end...].dropFirst()
                return (text, true)
            } catch {
                throw syntaxError(expecting: "a valid JSON string")
            }
        }
    }
}
