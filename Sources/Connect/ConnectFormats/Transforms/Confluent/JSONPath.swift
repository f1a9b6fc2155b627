internal import ConnectAPI
internal import Patterns

/// The subset of JSONPath that Confluent's transforms commonly use: members, indexes and filter expressions.
struct JSONPath: Sendable {
    enum Step: Sendable {
        case member(String)
        case index(Int)
        /// Selects an object if it satisfies the condition, or the elements of an array that satisfy the condition.
        case filter(Condition)
    }

    indirect enum Condition: Sendable {
        case any([Condition])
        case all([Condition])
        case not(Condition)
        case exists(JSONPath)
        case comparison(Operand, Comparison, Operand)
        case matches(Operand, CapturingPattern)
    }

    enum Operand: Sendable {
        case path(JSONPath)
        case literal(Value)
    }

    /// The comparison operators. The parser tries them in this order, so `<=` must precede `<`, for example.
    enum Comparison: String, CaseIterable, Sendable {
        case equal = "=="
        case unequal = "!="
        case atMost = "<="
        case atLeast = ">="
        case less = "<"
        case greater = ">"
        case isIn = "in"
        case isNotIn = "nin"
        case contains
    }

    var steps: [Step]

    /// Returns the values that this path selects from `root`. Returns nil if `root` lacks a field that the path or a
    /// filter comparison refers to.
    func select(from root: Value) throws(ConnectError) -> [Value]? {
        var values = [root]
        for step in steps {
            var (selected, isMissing) = ([Value](), !values.isEmpty)
            for value in values {
                guard let found = try Self.apply(step, to: value) else { continue }
                (selected, isMissing) = (selected + found, false)
            }
            if isMissing { return nil }
            values = selected
        }
        return values
    }

    private static func apply(_ step: Step, to value: Value) throws(ConnectError) -> [Value]? {
        switch step {
        case .member(let name): return value.member(named: name).map { [$0] }
        case .index(let index):
            guard case .array(let elements) = value else { return nil }
            let position = index < 0 ? elements.count + index : index
            return elements.indices.contains(position) ? [elements[position]] : nil
        case .filter(let condition):
            guard case .array(let elements) = value else {
                return try test(condition, on: value).map { $0 ? [value] : [] }
            }
            var selected: [Value] = []
            for element in elements where try test(condition, on: element) == true {
                selected.append(element)
            }
            return selected
        }
    }

    /// Returns the result of a condition, or nil if the result depends on a missing field.
    private static func test(_ condition: Condition, on value: Value) throws(ConnectError) -> Bool?
    {
        func evaluate(_ operand: Operand) throws(ConnectError) -> Value? {
            switch operand {
            case .literal(let literal): literal
            case .path(let path): try path.select(from: value)?.first
            }
        }
        func combine(_ parts: [Condition], decidedBy decisive: Bool) throws(ConnectError) -> Bool? {
            var result: Bool? = !decisive
            for part in parts {
                let outcome = try test(part, on: value)
                if outcome == decisive { return decisive }
                if outcome == nil { result = nil }
            }
            return result
        }
        switch condition {
        case .any(let parts): return try combine(parts, decidedBy: true)
        case .all(let parts): return try combine(parts, decidedBy: false)
        case .not(let inner): return try test(inner, on: value).map { !$0 }
        case .exists(let path):
            return try path.select(from: value)?.contains { !$0.isNull } ?? false
        case .comparison(let left, let comparison, let right):
            guard let left = try evaluate(left), let right = try evaluate(right) else { return nil }
            return compare(left, comparison, right)
        case .matches(let operand, let pattern):
            guard let text = try evaluate(operand) else { return nil }
            do { return try !text.isNull && pattern.matches(text.javaText) } catch {
                throw ConnectError(
                    .data, "The regular expression of the JSON path cannot be applied: \(error)",
                    remedy: "Simplify the regular expression.")
            }
        }
    }

    private static func compare(_ left: Value, _ comparison: Comparison, _ right: Value) -> Bool {
        func hasElement(_ list: Value, _ wanted: Value) -> Bool {
            guard case .array(let elements) = list else { return false }
            return elements.contains { compare($0, .equal, wanted) }
        }
        let order = order(left, right)
        switch comparison {
        case .equal: return order.map { $0 == 0 } ?? (left == right)
        case .unequal: return !compare(left, .equal, right)
        case .less: return order == -1
        case .greater: return order == 1
        case .atMost: return order == -1 || order == 0
        case .atLeast: return order == 1 || order == 0
        case .isIn: return hasElement(right, left)
        case .isNotIn: return !hasElement(right, left)
        case .contains:
            guard let text = left.string, let part = right.string else {
                return hasElement(left, right)
            }
            return part.isEmpty || text.utf8.firstRange(of: part.utf8) != nil
        }
    }

    /// Compares two values. Returns -1 if `left` is smaller, 0 if the values are equal, 1 if `left` is greater, and nil
    /// if the values cannot be compared. A number and a string that contains a number are compared as numbers.
    private static func order(_ left: Value, _ right: Value) -> Int? {
        func sign<Key: Comparable>(_ a: Key, _ b: Key) -> Int? {
            a == b ? 0 : a < b ? -1 : a > b ? 1 : nil
        }
        if let a = left.string, let b = right.string { return sign(a, b) }
        if let a = left.integer ?? left.epochMillis, let b = right.integer ?? right.epochMillis {
            return sign(a, b)
        }
        guard let a = Double(left.javaText), let b = Double(right.javaText) else { return nil }
        return sign(a, b)
    }
}

extension Value {
    /// Returns a field of a struct or an entry of a map, or nil if the value has no such member.
    func member(named name: String) -> Value? {
        if case .map(let entries) = self { entries[name] } else { self.struct?[name] }
    }
}
