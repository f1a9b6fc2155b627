/// A text with placeholders such as `${topic}`.
package struct TextTemplate: Sendable {
    private enum TemplatePart {
        case text(String)
        case placeholder(Int)
    }

    private var parts: [TemplatePart] = []

    /// Parses a template. A placeholder that is not listed is literal text.
    package init(_ template: String, placeholders: [String]) {
        let markers = placeholders.map { "${\($0)}" }
        var (rest, text) = (template[...], "")
        while !rest.isEmpty {
            if let index = markers.firstIndex(where: { rest.hasPrefix($0) }) {
                parts += [.text(text), .placeholder(index)]
                (rest, text) = (rest.dropFirst(markers[index].count), "")
            } else {
                text.append(rest.removeFirst())
            }
        }
        parts.append(.text(text))
    }

    /// Returns the text with one value for each of the placeholders, in the order in which they were listed.
    package func render(_ values: [String]) -> String {
        parts.reduce(into: "") { result, part in
            switch part {
            case .text(let text): result += text
            case .placeholder(let index): result += values[index]
            }
        }
    }
}
