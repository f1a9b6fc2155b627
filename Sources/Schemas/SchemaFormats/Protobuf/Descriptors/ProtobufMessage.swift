/// A Protobuf message type.
public final class ProtobufMessage: Sendable {
    /// A set of fields of which at most one has a value.
    public struct Oneof: Sendable {
        /// The name of the oneof.
        public let name: String
        /// The options of the oneof.
        public let options: [ProtobufOption]
        /// The members in declaration order.
        public let fields: [ProtobufField]
    }

    /// The name of the message, without its package and its enclosing messages.
    public let name: String
    /// The name with the package and the enclosing messages.
    public let fullName: String
    /// All fields in declaration order, including the fields of oneofs.
    public let fields: [ProtobufField]
    /// The oneofs that the message declares.
    public let oneofs: [Oneof]
    /// The options of the message.
    public let options: [ProtobufOption]
    /// Whether this message is the entry of a map field. In such an entry, the key is field 1, and the value is field
    /// 2.
    public let isMapEntry: Bool
    /// The nested messages, including the entries of maps.
    public let messages: [ProtobufMessage]
    /// The enums that are nested in the message.
    public let enums: [ProtobufEnum]

    /// The name with the enclosing messages, but without the package.
    let localName: String
    /// Whether the parser generated this message for a `map<,>` field. Message indexes do not count such messages.
    let isGenerated: Bool
    let extensions: [ProtobufField]
    let extensionRanges: [ClosedRange<Int32>]
    let reserved: ReservedFields
    let requiredFields: [ProtobufField]
    private let indexByNumber: [Int32: Int]
    private let indexByName: [String: Int]

    /// Reads a `DescriptorProto`. `package` and `enclosing` are name prefixes that are empty or end with a dot.
    init(_ pair: DescriptorPair, package: String, enclosing: String = "", isProto3: Bool) {
        let localName = enclosing + pair.name
        let fullName = package + localName
        self.localName = localName
        let fields = pair.childElements(2).map { ProtobufField($0, isProto3: isProto3) }
        let members = Dictionary(grouping: fields, by: \.oneof)
        name = pair.name
        self.fullName = fullName
        self.fields = fields
        // Skip the synthetic oneofs of proto3's optional fields, which have no member fields here and always come last.
        oneofs = pair.childElements(8).enumerated().compactMap { index, oneof in
            members[index].map { Oneof(name: oneof.name, options: oneof.options(2), fields: $0) }
        }
        let options = pair.options(7)
        self.options = options
        // Check the fields too, because the linked descriptor lacks `map_entry` if the entry's name is nonstandard.
        let hasEntryFields =
            fields.map(\.number).sorted() == [1, 2] && !fields.contains { $0.label == .repeated }
        isMapEntry =
            pair.linked.messageField(7).boolField(7) == true
            || hasEntryFields
                && options.contains(ProtobufOption(name: "map_entry", value: .token("true")))
        isGenerated = pair.parsed.messageField(7).boolField(7) == true
        messages = pair.childElements(3).map {
            ProtobufMessage($0, package: package, enclosing: localName + ".", isProto3: isProto3)
        }
        enums = pair.childElements(4).map { ProtobufEnum($0, scope: fullName + ".") }
        extensions = pair.childElements(6).map { ProtobufField($0, isProto3: isProto3) }
        extensionRanges = ReservedFields.decodeRanges(
            pair.parsed.messageFields(5), includesEnd: false)
        reserved = ReservedFields(
            ranges: ReservedFields.decodeRanges(pair.parsed.messageFields(9), includesEnd: false),
            names: pair.parsed.stringFields(10))
        requiredFields = fields.filter { $0.label == .required }
        indexByNumber = Dictionary(zip(fields.map(\.number), 0...)) { first, _ in first }
        let names = Array(zip(fields.map(\.jsonName), 0...)) + zip(fields.map(\.name), 0...)
        indexByName = Dictionary(names) { first, _ in first }
    }

    /// Returns the field with this number, or nil if there is none.
    public func field(number: Int32) -> ProtobufField? { indexByNumber[number].map { fields[$0] } }

    /// Returns the field with this name or JSON name, or nil if there is none.
    public func field(named name: String) -> ProtobufField? { indexByName[name].map { fields[$0] } }

    /// This message and all messages that are nested in it, in declaration order.
    var withDescendants: [ProtobufMessage] { [self] + messages.flatMap(\.withDescendants) }
}

/// A Protobuf enum type.
public final class ProtobufEnum: Sendable {
    /// A named value of an enum.
    public struct Constant: Sendable {
        /// The name of the constant.
        public let name: String
        /// The number that represents the constant in the binary encoding.
        public let number: Int32
        /// The options of the constant.
        public let options: [ProtobufOption]
    }

    /// The name of the enum, without its package and its enclosing messages.
    public let name: String
    /// The name with the package and the enclosing messages.
    public let fullName: String
    /// The constants in declaration order. The list is never empty.
    public let constants: [Constant]
    /// The options of the enum.
    public let options: [ProtobufOption]
    let reserved: ReservedFields
    private let names: [Int32: String]
    private let numbers: [String: Int32]

    init(_ pair: DescriptorPair, scope: String) {
        name = pair.name
        fullName = scope + pair.name
        constants = pair.childElements(2).map {
            Constant(name: $0.name, number: $0.parsed.int32Field(2) ?? 0, options: $0.options(3))
        }
        options = pair.options(3)
        reserved = ReservedFields(
            ranges: ReservedFields.decodeRanges(pair.parsed.messageFields(4), includesEnd: true),
            names: pair.parsed.stringFields(5))
        names = Dictionary(constants.map { ($0.number, $0.name) }) { first, _ in first }
        numbers = Dictionary(constants.map { ($0.name, $0.number) }) { first, _ in first }
    }

    /// Returns the name of the first constant with this number, or nil if there is none.
    public func name(of number: Int32) -> String? { names[number] }

    /// Returns the number of the constant with this name, or nil if there is none.
    public func number(of name: String) -> Int32? { numbers[name] }
}

/// The numbers and names that a message or an enum reserves.
struct ReservedFields: Sendable {
    let ranges: [ClosedRange<Int32>]
    let names: [String]

    /// Reads range messages. The ranges of a message exclude their end, and the ranges of an enum include their end.
    static func decodeRanges(_ protos: [DescriptorProto], includesEnd: Bool) -> [ClosedRange<Int32>]
    {
        protos.map { range in
            let start = range.int32Field(1) ?? 0
            return start...max(start, (range.int32Field(2) ?? 0) &- (includesEnd ? 0 : 1))
        }
    }
}
