internal import Bytes
internal import ClientRuntime
internal import Configuration
internal import Model
internal import Platform
internal import Records
internal import SchemaFormats
internal import TextFormats
internal import ToolKit

/// The input format of `kafka-console-producer`, as configured by `--reader-property`.
struct LineFormat: Sendable {
    var parsesKey = false
    var keySeparator = "\t"
    var parsesHeaders = false
    var headersDelimiter = "\t"
    var headersSeparator = ","
    var headerKeySeparator = ":"
    /// If true, a line that lacks the expected separators becomes a plain value instead of causing an error.
    var ignoresErrors = false
    /// The text that represents null in the input.
    var nullMarker: String?
    var keySerializer = FieldSerializer.text
    var valueSerializer = FieldSerializer.text

    /// The formats of Confluent's line readers, by class name.
    private static let schemaReaders: [String: SchemaType] = [
        "AvroMessageReader": .avro, "ProtobufMessageReader": .protobuf,
        "JsonSchemaMessageReader": .json,
    ]

    init() {}

    init(_ arguments: Arguments, _ host: ToolContext) throws(ToolFailure) {
        let properties = try host.properties(
            arguments, fileFlag: "reader-config", overrideFlag: "reader-property")
        for key in properties.keys {
            guard let value = properties[key] else { continue }
            let isOn = value.lowercased().filter { !$0.isWhitespace } == "true"
            switch key {
            case "parse.key": parsesKey = isOn
            case "key.separator": keySeparator = value
            case "parse.headers": parsesHeaders = isOn
            case "headers.delimiter": headersDelimiter = value
            case "headers.separator": headersSeparator = value
            case "headers.key.separator": headerKeySeparator = value
            case "ignore.error": ignoresErrors = isOn
            case "null.marker": nullMarker = value
            default: break
            }
        }
        try check()
        guard let reader = arguments.value("line-reader"),
            reader.simpleClassName != "LineMessageReader"
        else { return }
        guard let type = Self.schemaReaders[reader.simpleClassName] else {
            let all = (Self.schemaReaders.keys + ["LineMessageReader"]).sorted().joined(
                separator: ", ")
            throw .usage("Unknown line reader \(reader). Supported line readers: \(all)")
        }
        if parsesKey { keySerializer = try FieldSerializer(type, isKey: true, properties, host) }
        valueSerializer = try FieldSerializer(type, isKey: false, properties, host)
    }

    /// Whether an empty line is a record. A format that needs a separator or a payload in each line skips empty lines.
    var acceptsEmptyLines: Bool {
        if case .schema = valueSerializer, nullMarker != "" { return false }
        return ignoresErrors || !(parsesKey || parsesHeaders)
    }

    private func check() throws(ToolFailure) {
        let ofHeaders = [
            ("headers.delimiter", headersDelimiter), ("headers.separator", headersSeparator),
            ("headers.key.separator", headerKeySeparator),
        ]
        let all = [("key.separator", keySeparator)] + ofHeaders
        guard all.allSatisfy({ !$0.1.isEmpty }) else {
            throw .failed("a separator must not be empty")
        }
        // The key follows the headers, so the key separator may equal one of the header separators.
        for (index, (name, text)) in ofHeaders.enumerated() {
            for (other, same) in ofHeaders[(index + 1)...] where same == text {
                throw .failed("\(name) and \(other) may not be equal")
            }
        }
        for (name, text) in all where text == nullMarker {
            throw .failed("null.marker and \(name) may not be equal")
        }
    }
}

/// A parser that splits a byte stream into lines and converts each line to a record. A stream that starts with a byte
/// order mark is converted to UTF-8. Any other stream keeps its bytes, so that values need not be text. As in Kafka, a
/// line ends with LF, CR or CRLF.
struct LineReader: Sendable {
    private let format: LineFormat
    private let topic: Identifier
    /// The buffered bytes of an incomplete line.
    private var rest: [UInt8] = []
    /// True if the last byte was a CR, so that a following LF belongs to the same line break.
    private var followsCR = false
    /// The decoder of a stream that starts with a byte order mark.
    private var decoder: LineDecoder?
    private var lineNumber = 0

    /// The maximum size of a buffered incomplete line, in bytes.
    static let lineBytesMax = 256 << 20

    init(_ format: LineFormat, topic: Identifier) {
        self.format = format
        self.topic = topic
    }

    /// Appends a record for each line that ends in `block`. If a line is invalid, this method throws, and `records`
    /// keeps the records of the preceding lines.
    mutating func read(
        _ block: SharedBytes, into records: inout [ProducerRecord]
    ) throws(ToolFailure) {
        if lineNumber == 0, decoder == nil {
            let head =
                rest.prefix(MarkedEncoding.markSizeMax)
                + block[0..<min(block.count, MarkedEncoding.markSizeMax)].array as [UInt8]
            if MarkedEncoding(startOf: head) != nil, let marked = LineDecoder(startOf: head) {
                decoder = marked
                decoder?.append(rest)
                rest = []
            }
        }
        if decoder != nil {
            decoder?.append(block.array)
            try decodeLines(isAtEnd: false, into: &records)
        } else {
            try split(block, into: &records)
        }
        guard decoder?.unreadCount ?? rest.count <= Self.lineBytesMax else {
            throw .failed("line \(lineNumber + 1) is longer than \(Self.lineBytesMax) bytes")
        }
    }

    private mutating func split(
        _ block: SharedBytes, into records: inout [ProducerRecord]
    ) throws(ToolFailure) {
        var (start, nextLF, nextCR) = (0, -1, -1)
        while start < block.count {
            if nextLF < start {
                nextLF = block.indexOfByte(UInt8(ascii: "\n"), from: start) ?? block.count
            }
            if nextCR < start {
                nextCR = block.indexOfByte(UInt8(ascii: "\r"), from: start) ?? block.count
            }
            let (end, isRestOfCRLF) = (min(nextLF, nextCR), followsCR && nextLF == start)
            followsCR = nextCR < nextLF
            guard end < block.count else { break }
            if !isRestOfCRLF, let record = try self.record(line(endingWith: block[start..<end])) {
                records.append(record)
            }
            start = end + 1
        }
        block.suffix(from: start).appendBytes(to: &rest)
    }

    /// Returns the buffered start of a line followed by `tail`, and empties the buffer.
    private mutating func line(endingWith tail: SharedBytes) -> SharedBytes {
        guard !rest.isEmpty else { return tail }
        tail.appendBytes(to: &rest)
        return SharedBytes(exchange(&rest, with: []))
    }

    private mutating func decodeLines(
        isAtEnd: Bool, into records: inout [ProducerRecord]
    ) throws(ToolFailure) {
        while true {
            let line: String?
            do { line = try decoder?.nextLine(isAtEnd: isAtEnd) } catch {
                throw .failed(
                    "Line \(lineNumber + 1) of standard input cannot be read. \(TextEncodingError.reason)."
                )
            }
            guard let line else { return }
            if let record = try self.record(SharedBytes(utf8: line)) { records.append(record) }
        }
    }

    /// Appends the record for a final line that has no trailing newline.
    mutating func finish(into records: inout [ProducerRecord]) throws(ToolFailure) {
        try decodeLines(isAtEnd: true, into: &records)
        let isOnlyMark = lineNumber == 0 && rest == [0xFF, 0xFE]
        guard !rest.isEmpty, !isOnlyMark else { return }
        defer { rest = [] }
        if let record = try self.record(SharedBytes(rest)) { records.append(record) }
    }

    private mutating func record(_ line: SharedBytes) throws(ToolFailure) -> ProducerRecord? {
        lineNumber += 1
        var value = line
        if value.isEmpty, !format.acceptsEmptyLines { return nil }
        var recordHeaders: [RecordHeader] = []
        if format.parsesHeaders {
            let headers = try cut(&value, at: format.headersDelimiter, "headers delimiter", line)
            if let headers, nilIfNullMarker(headers) != nil {
                recordHeaders = try self.headers(headers)
            }
        }
        var key: SharedBytes?
        if format.parsesKey {
            key = try cut(&value, at: format.keySeparator, "key separator", line)
            try serialize(&key, "key", with: format.keySerializer)
        }
        var payload: SharedBytes? = value
        try serialize(&payload, "value", with: format.valueSerializer)
        return ProducerRecord(topic: topic, key: key, value: payload, headers: recordHeaders)
    }

    /// Replaces the text of a key or a value with its serialized form.
    private func serialize(
        _ field: inout SharedBytes?, _ part: String, with serializer: FieldSerializer
    )
        throws(ToolFailure)
    {
        if format.nullMarker != nil { field = field.flatMap(nilIfNullMarker) }
        if case .text = serializer { return }
        guard let text = field else { return }
        do {
            field = try serializer.bytes(of: text, topic: topic.text)
        } catch {
            guard case .failed(let cause) = error else { throw error }
            throw .failed("The \(part) on line number \(lineNumber) cannot be serialized. \(cause)")
        }
    }

    /// Removes the text up to and including the first `separator` from `text`, and returns the text before the
    /// separator.
    private func cut(
        _ text: inout SharedBytes, at separator: String, _ what: String, _ line: SharedBytes
    ) throws(ToolFailure) -> SharedBytes? {
        guard let at = Self.position(of: separator, in: text) else {
            if format.ignoresErrors { return nil }
            throw .failed(
                "No \(what) found on line number \(lineNumber): "
                    + "'\(line.utf8 ?? "not UTF-8")'")
        }
        defer { text = text.suffix(from: at + separator.utf8.count) }
        return text[0..<at]
    }

    private func headers(_ text: SharedBytes) throws(ToolFailure) -> [RecordHeader] {
        var pairs: [SharedBytes] = []
        var rest = text
        let separator = format.headersSeparator
        while let end = Self.position(of: separator, in: rest) {
            pairs.append(rest[0..<end])
            rest = rest.suffix(from: end + separator.utf8.count)
        }
        pairs.append(rest)
        // Drop trailing empty parts, as Java's `String.split` does.
        if pairs.count > 1 { while pairs.last?.isEmpty == true { pairs.removeLast() } }
        return try pairs.map(header)
    }

    private func header(_ pair: SharedBytes) throws(ToolFailure) -> RecordHeader {
        let separator = format.headerKeySeparator
        guard let end = Self.position(of: separator, in: pair) else {
            if format.ignoresErrors { return RecordHeader(key: pair, value: nil) }
            throw .failed(
                "No header key separator found in pair '\(pair.utf8 ?? "not UTF-8")' on line "
                    + "number \(lineNumber)")
        }
        let key = pair[0..<end]
        guard nilIfNullMarker(key) != nil else {
            throw .failed("The key of a header on line number \(lineNumber) must not be null")
        }
        return RecordHeader(
            key: key, value: nilIfNullMarker(pair.suffix(from: end + separator.utf8.count)))
    }

    private func nilIfNullMarker(_ text: SharedBytes) -> SharedBytes? {
        guard let marker = format.nullMarker else { return text }
        return text == SharedBytes(utf8: marker) ? nil : text
    }

    private static func position(of separator: String, in text: SharedBytes) -> Int? {
        let part = separator.utf8
        guard let first = part.first else { return 0 }
        var from = 0
        while let start = text.indexOfByte(first, from: from), start + part.count <= text.count {
            if part.enumerated().allSatisfy({ text[start + $0] == $1 }) { return start }
            from = start + 1
        }
        return nil
    }
}
