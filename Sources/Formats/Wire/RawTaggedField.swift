public import Bytes

/// An undecoded tagged field. Messages preserve unknown tagged fields in this form and encode them again.
public struct RawTaggedField: Hashable, Sendable {
    public var tag: UInt32
    public var data: SharedBytes

    public init(tag: UInt32, data: SharedBytes) {
        self.tag = tag
        self.data = data
    }
}

extension ByteReader {
    /// Reads the field count at the start of a tagged section.
    public mutating func taggedFieldCount() throws(DecodeError) -> Int {
        let count = Int(try unsignedVarint())
        // Each field takes at least two bytes, for its tag and its size.
        if count > 0 { try reserve(elements: count, minimumSize: 2) }
        return count
    }

    /// Reads the whole tagged section of a struct whose schema defines no tags.
    public mutating func taggedFields() throws(DecodeError) -> [RawTaggedField] {
        let count = try taggedFieldCount()
        guard count > 0 else { return [] }
        var fields: [RawTaggedField] = []
        for _ in 0..<count {
            let tag = try unsignedVarint()
            fields.append(RawTaggedField(tag: tag, data: try bytes(Int(try unsignedVarint()))))
        }
        return fields
    }

    /// Checks that decoding a known tagged field consumed exactly `size` bytes from `start`.
    public func endTaggedField(start: Int, size: Int) throws(DecodeError) {
        guard position - start == size else { throw .invalidLength(size) }
    }
}

/// A builder for a tagged section. It collects the known fields with non-default values and the unknown fields.
public struct TaggedSection {
    private var fields: [RawTaggedField]

    public init(_ unknown: [RawTaggedField]) { fields = unknown }

    /// Adds a known field with its encoded value.
    public mutating func add(_ tag: UInt32, _ data: SharedBytes) {
        fields.append(RawTaggedField(tag: tag, data: data))
    }

    /// Writes the section in ascending tag order.
    public consuming func write(to writer: inout ByteWriter) throws(EncodeError) {
        try writer.taggedFields(fields)
    }
}

extension ByteWriter {
    /// Writes `fields` as a tagged section in ascending tag order.
    public mutating func taggedFields(_ fields: [RawTaggedField]) throws(EncodeError) {
        guard !fields.isEmpty else {
            int8(0)
            return
        }
        let sorted = fields.sorted { $0.tag < $1.tag }
        unsignedVarint(UInt32(sorted.count))
        var last: UInt32?
        for field in sorted {
            if field.tag == last { throw .duplicateTag(field.tag) }
            last = field.tag
            unsignedVarint(field.tag)
            unsignedVarint(UInt32(field.data.count))
            bytes(field.data)
        }
    }

    /// Writes the tagged section of a struct whose schema defines no tags. In a non-flexible version, writes nothing
    /// and throws if `fields` is not empty.
    public mutating func taggedFields(
        _ fields: [RawTaggedField], flexible: Bool, version: Int16
    ) throws(EncodeError) {
        // Nearly every struct ends here, so this check stops an oversized message early.
        guard discardedCount <= measuredMax else { throw .tooLarge(measuredCount) }
        if flexible {
            try taggedFields(fields)
        } else if !fields.isEmpty {
            throw .taggedFieldsNotInVersion(version)
        }
    }
}
