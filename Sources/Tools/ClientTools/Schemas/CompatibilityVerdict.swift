internal import TextFormats

/// The registry's response to a compatibility check, and its text for a terminal.
struct CompatibilityVerdict {
    let isCompatible: Bool
    /// The differences as objects. Only Martlet's registry returns them.
    let findings: [JSONValue]
    private let messages: [String]
    private let subject: String

    init(_ response: JSONValue, subject: String) {
        isCompatible = response["is_compatible"]?.bool == true
        findings = response["findings"]?.array ?? []
        messages = response["messages"]?.array?.compactMap(\.string) ?? []
        self.subject = subject
    }

    var json: JSONValue {
        JSONValue(fields: [
            "subject": .string(subject), "compatible": .bool(isCompatible),
            "findings": .array(findings),
            "messages": .array(messages.map(JSONValue.string)),
        ])
    }

    var lines: [String] {
        ["The schema is \(isCompatible ? "" : "not ")compatible with subject \(subject)."]
            + (findings.isEmpty ? messages.map { "  " + $0 } : findingLines)
    }

    var findingLines: [String] {
        findings.flatMap { finding in
            func text(_ name: String) -> String {
                finding[name].map { $0.string ?? $0.text() } ?? ""
            }
            let (old, new) = ("version \(text("version"))", "the new schema")
            let (writer, reader) = text("direction") == "backward" ? (old, new) : (new, old)
            let example = finding["example"]?.string.map {
                ["  Example, written with \(writer) and read with \(reader):", "    " + $0]
            }
            return ["", "\(text("severity")): \(text("description")) (\(text("kind")))"]
                + (example ?? [])
                + ["  Fix: \(text("suggestion"))"]
        }
    }
}
