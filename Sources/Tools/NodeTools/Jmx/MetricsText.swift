/// One line of Prometheus' text format.
struct MetricLine: Hashable, Sendable {
    let name: String
    let labels: [MBeanName.Property]
    /// The sample value as unparsed text.
    let value: String

    /// Parses one line. Returns nil for a comment or a malformed line.
    init?(_ line: Substring) {
        guard let first = line.first, first != "#" else { return nil }
        guard let end = line.firstIndex(where: { $0 == "{" || $0 == " " }) else { return nil }
        name = String(line[..<end])
        var rest = line[end...]
        var labels: [MBeanName.Property] = []
        if rest.first == "{" {
            rest.removeFirst()
            while rest.first != "}" {
                guard let label = Self.label(&rest) else { return nil }
                labels.append(label)
                if rest.first == "," { rest.removeFirst() }
            }
            rest.removeFirst()
        }
        self.labels = labels
        guard let value = rest.split(separator: " ").first else { return nil }
        self.value = String(value)
    }

    /// Consumes one `name="value"` label and unescapes its value.
    private static func label(_ rest: inout Substring) -> MBeanName.Property? {
        guard let equals = rest.firstIndex(of: "=") else { return nil }
        let key = String(rest[..<equals])
        rest = rest[rest.index(after: equals)...]
        guard rest.popFirst() == "\"" else { return nil }
        var value = ""
        while let character = rest.popFirst() {
            switch character {
            case "\"": return MBeanName.Property(key: key, value: value)
            case "\\":
                guard let escaped = rest.popFirst() else { return nil }
                value.append(escaped == "n" ? "\n" : escaped)
            default: value.append(character)
            }
        }
        return nil
    }

    /// Parses all sample lines of a metrics response.
    static func all(in text: String) -> [MetricLine] {
        text.split(separator: "\n").compactMap { MetricLine($0) }
    }
}
