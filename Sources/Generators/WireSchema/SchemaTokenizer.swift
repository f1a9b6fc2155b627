/// A schema line that is neither blank nor a comment, with its indentation level, tokens and preceding comment.
struct SchemaLine {
    let depth: Int
    let tokens: [Substring]
    let documentation: [String]
    let location: SourceLocation
}

/// The tokenizer for schema files. One indentation level is four spaces.
struct SchemaTokenizer {
    private(set) var lines: [SchemaLine] = []
    private var next = 0
    let end: SourceLocation

    init(_ text: String, file: String) throws(SchemaError) {
        var documentation: [String] = []
        var number = 0
        for raw in text.split(separator: "\n", omittingEmptySubsequences: false) {
            number += 1
            let location = SourceLocation(file: file, line: number)
            if raw.contains("\t") {
                throw SchemaError(location, "tabs are not allowed; indent by four spaces")
            }
            let body = raw.drop { $0 == " " }
            if body.isEmpty {
                documentation = []
                continue
            }
            if body.hasPrefix("#") {
                documentation.append(String(body.dropFirst().drop { $0 == " " }))
                continue
            }
            let indent = raw.count - body.count
            guard indent % 4 == 0 else {
                throw SchemaError(location, "indented by \(indent); use a multiple of four spaces")
            }
            lines.append(
                SchemaLine(
                    depth: indent / 4, tokens: try Self.tokens(body, location),
                    documentation: documentation,
                    location: location))
            documentation = []
        }
        end = SourceLocation(file: file, line: max(number, 1))
    }

    /// Splits a line into tokens at spaces. A quoted string is one token, including its quotes.
    private static func tokens(
        _ body: Substring, _ location: SourceLocation
    ) throws(SchemaError) -> [Substring] {
        var tokens: [Substring] = []
        var rest = body
        while let first = rest.first {
            if first == " " {
                rest = rest.dropFirst()
            } else if first == "\"" {
                guard let close = rest.dropFirst().firstIndex(of: "\"") else {
                    throw SchemaError(location, "unterminated string")
                }
                tokens.append(rest[...close])
                rest = rest[rest.index(after: close)...]
            } else {
                let word = rest.prefix { $0 != " " }
                tokens.append(word)
                rest = rest[word.endIndex...]
            }
        }
        return tokens
    }

    /// Consumes the next line if it is at `depth`. Returns nil if it is indented less, and throws if it is indented
    /// more.
    mutating func take(at depth: Int) throws(SchemaError) -> SchemaLine? {
        guard next < lines.count else { return nil }
        let line = lines[next]
        if line.depth > depth {
            throw SchemaError(line.location, "unexpected indentation")
        }
        guard line.depth == depth else { return nil }
        next += 1
        return line
    }

    /// The next line, without consuming it.
    var peek: SchemaLine? { next < lines.count ? lines[next] : nil }
}
