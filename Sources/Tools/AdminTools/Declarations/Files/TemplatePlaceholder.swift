internal import Configuration

/// The detection of template placeholders that a deployment pipeline has left unresolved, such as `${PASSWORD}`.
///
/// A random password can contain any sign, so a text counts only if the signs enclose something that looks like a name.
enum TemplatePlaceholder {
    /// The delimiters of shells, Kubernetes, CI systems and Helm, which can occur anywhere in a text.
    private static let embedded = [("${", "}"), ("$(", ")"), ("{{", "}}"), ("#{", "}")]
    /// The delimiters that count only around a whole text.
    private static let enclosing = [("<", ">"), ("%", "%"), ("__", "__")]

    static func occurs(in text: String) -> Bool {
        // A YAML block scalar ends with a line break.
        let text = text.trimmed
        if text.hasPrefix("ENC[") { return true }
        let variable = text.dropFirst()
        if text.hasPrefix("$"), variable.first?.isLetter == true,
            variable.allSatisfy({ $0.isUppercase || $0.isNumber || $0 == "_" })
        {
            return true
        }
        for (open, close) in enclosing where text.hasPrefix(open) && text.hasSuffix(close) {
            if isExpression(text.dropFirst(open.count).dropLast(close.count)) { return true }
        }
        return embedded.contains { open, close in
            text.split(separator: open, omittingEmptySubsequences: false).dropFirst().contains {
                guard let end = $0.firstRange(of: close) else { return false }
                return isExpression($0[..<end.lowerBound])
            }
        }
    }

    /// Returns true for a variable's name or path, optionally with a default value or a filter.
    private static func isExpression(_ text: Substring) -> Bool {
        text.contains(where: \.isLetter)
            && text.allSatisfy { $0.isLetter || $0.isNumber || " _-.,:/#|?=$'\"()[]".contains($0) }
    }
}
