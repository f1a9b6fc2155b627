internal import CYAML

/// One libyaml parser, whose events this class copies into Swift values.
@safe final class YAMLEventReader {
    struct Event {
        enum Kind {
            case scalar(String, isPlain: Bool)
            case alias, sequenceStart, mappingStart
            /// The end of a sequence, of a mapping or of the input.
            case end
        }

        let kind: Kind
        let line: Int
        /// The anchor that a node defines or that an alias refers to.
        let anchor: String?
        let tag: String?
    }

    // SAFETY: This class owns the parser and frees it only in `deinit`. The parser has its own copy of the input.
    private let parser: OpaquePointer

    init(_ bytes: [UInt8]) throws(YAMLError) {
        if let cause = unsafe cyaml_load() {
            throw .libraryUnavailable(unsafe String(cString: cause))
        }
        guard let parser = unsafe cyaml_make_parser(bytes, bytes.count) else {
            throw .invalid(line: 1, "There is not enough memory to parse the file.")
        }
        unsafe self.parser = parser
    }

    deinit { unsafe cyaml_free_parser(parser) }

    func next() throws(YAMLError) -> Event {
        // SAFETY: The event's pointers are valid until the next call of `cyaml_next_event`. This method copies the data
        // that they point to before it returns.
        let event = unsafe cyaml_next_event(parser)
        let text = unsafe String(
            decoding: UnsafeBufferPointer(start: event.text, count: event.length), as: UTF8.self)
        let kind: Event.Kind
        switch unsafe event.kind {
        case CYAML_SCALAR: kind = .scalar(text, isPlain: unsafe event.is_plain)
        case CYAML_ALIAS: kind = .alias
        case CYAML_SEQUENCE_START: kind = .sequenceStart
        case CYAML_MAPPING_START: kind = .mappingStart
        case CYAML_COLLECTION_END, CYAML_STREAM_END: kind = .end
        default: throw .invalid(line: unsafe event.line, "The file is not valid YAML: \(text).")
        }
        return unsafe Event(
            kind: kind, line: event.line, anchor: event.anchor.map { unsafe String(cString: $0) },
            tag: event.tag.map { unsafe String(cString: $0) })
    }
}
