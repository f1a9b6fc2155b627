/// The case conversion at the end of a principal mapping rule.
enum LetterCase {
    case unchanged
    case lower
    case upper

    /// Consumes a leading `L` or `U`, if there is one.
    init(consuming rest: inout Substring) {
        switch rest.first {
        case "L": self = .lower
        case "U": self = .upper
        default: self = .unchanged
        }
        if self != .unchanged { rest = rest.dropFirst() }
    }

    func apply(to name: String) -> String {
        switch self {
        case .unchanged: name
        case .lower: name.lowercased()
        case .upper: name.uppercased()
        }
    }
}
