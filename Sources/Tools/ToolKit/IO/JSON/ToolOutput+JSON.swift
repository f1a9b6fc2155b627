public import ClientRuntime
internal import Model
public import TextFormats

extension JSONValue {
    /// The value as one line of a tool's `--json` output. `docs/json-output.md` describes the documents.
    package var rendered: String { text(escaping: .lowercaseHex) }
}

extension ToolOutput {
    /// Prints the document of a `--json` command on one line of standard output.
    package func json(_ document: JSONValue) { line(document.rendered) }

    /// Prints an error message on standard output, as Kafka's equivalent tool does. With `--json`, the message goes to
    /// standard error instead, so that standard output contains only the JSON document.
    package func failure(_ message: String, isJSON: Bool) {
        if isJSON { error(String(message.drop { $0 == "\n" })) } else { line(message) }
    }
}

extension NodeDescription: JSONConvertible {
    public var jsonValue: JSONValue { ["id": id, "host": address.host, "port": address.port] }
}
