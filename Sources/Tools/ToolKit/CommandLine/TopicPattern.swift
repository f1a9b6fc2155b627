/// A regular expression for topic names, in the syntax of Kafka's tools. Commas separate alternatives, and the whole
/// name must match.
package struct TopicPattern {
    private let regex: Regex<AnyRegexOutput>
    private let text: String

    package init(_ text: String) throws(ToolFailure) {
        self.text = text
        do { regex = try Regex(Self.cleaned(text)) } catch {
            throw .failed("\(text) is an invalid regex.")
        }
    }

    /// Converts commas to `|`, and removes whitespace and quotes.
    package static func cleaned(_ text: String) -> String {
        text.split(separator: ",").map {
            $0.filter { !$0.isWhitespace && $0 != "\"" && $0 != "'" }
        }.joined(separator: "|")
    }

    package func matches(_ name: String) -> Bool {
        if name == text { return true }
        do { return try regex.wholeMatch(in: name) != nil } catch { return false }
    }
}
