/// A constraint on a setting's value in addition to its type. Kafka's equivalent is `ConfigDef.Validator`.
package struct SettingValidator: Sendable {
    /// A description of the allowed values, or nil if every value of the type is allowed.
    package let allowed: String?
    private let accepts: @Sendable (String) -> Bool

    package init(allowed: String?, accepts: @escaping @Sendable (_ canonicalText: String) -> Bool) {
        self.allowed = allowed
        self.accepts = accepts
    }

    /// Whether the canonical value `text` passes this validator.
    package func isSatisfied(by text: String) -> Bool { accepts(text) }

    package static let any = Self(allowed: nil) { _ in true }
    package static let notBlank = Self(allowed: "not blank") { !$0.trimmed.isEmpty }
    /// A list in which no entry is blank.
    package static let listOfNonEmpty = Self(allowed: "without blank entries") {
        SettingKind.entries($0).allSatisfy { !$0.isEmpty }
    }

    package static func atLeast(_ minimum: Int64) -> Self {
        Self(allowed: "at least \(minimum)") { Int64($0).map { $0 >= minimum } ?? false }
    }

    /// An integer in the range, or one optional special value outside it.
    package static func within(_ range: ClosedRange<Int64>, or special: Int64? = nil) -> Self {
        let alternative = special.map { " or \($0)" } ?? ""
        return Self(allowed: "from \(range.lowerBound) to \(range.upperBound)\(alternative)") {
            Int64($0).map { range.contains($0) || $0 == special } ?? false
        }
    }

    package static func fraction(_ range: ClosedRange<Double>) -> Self {
        Self(allowed: "from \(range.lowerBound) to \(range.upperBound)") {
            Double($0).map(range.contains) ?? false
        }
    }

    package static func oneOf(_ values: [String]) -> Self {
        Self(allowed: "one of \(values.joined(separator: ", "))") { values.contains($0) }
    }

    package static func oneOfAnyCase(_ values: [String]) -> Self {
        Self(allowed: oneOf(values).allowed) { text in
            values.contains { $0.lowercased() == text.lowercased() }
        }
    }

    /// A list whose entries are all among the given values. It may be empty only if `mayBeEmpty` is true.
    package static func listOf(_ values: [String], mayBeEmpty: Bool = false) -> Self {
        let emptiness = mayBeEmpty ? "or empty" : "not empty"
        return Self(allowed: "containing only \(values.joined(separator: ", ")), \(emptiness)") {
            $0.isEmpty ? mayBeEmpty : SettingKind.entries($0).allSatisfy(values.contains)
        }
    }
}
