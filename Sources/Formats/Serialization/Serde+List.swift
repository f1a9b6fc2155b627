extension Serde {
    /// Returns a serde for lists in the format of Kafka's `Serdes.ListSerde` (KIP-466).
    ///
    /// The deserializer throws ``SerializationError`` for a list with a null element. Use ``nullableList(_:)`` to read
    /// such lists.
    public static func list<Element>(_ element: Serde<Element>) -> Serde where Value == [Element] {
        let format = ListFormat(element: element)
        return Serde(
            serialize: { try format.serialize($0, context: $1) },
            deserialize: { bytes, context in
                try format.deserialize(bytes, context: context).map { element in
                    guard let element else {
                        throw SerializationError(
                            "The list contains a null element. Use Serde.nullableList to read it.")
                    }
                    return element
                }
            }
        ).blocking(if: element.mayBlock)
    }

    /// Returns a serde for lists that may contain null elements, in the same format as ``list(_:)``.
    public static func nullableList<Element>(_ element: Serde<Element>) -> Serde
    where Value == [Element?] {
        let format = ListFormat(element: element)
        return Serde(
            serialize: { try format.serialize($0, context: $1) },
            deserialize: { try format.deserialize($0, context: $1) }
        ).blocking(if: element.mayBlock)
    }
}

/// The two layouts of a list. All counts, indexes and lengths are big-endian 32-bit integers.
///
/// - Fixed-size elements: the byte 0, the number of nulls, their indexes, the list's length, and the non-null elements.
/// - Variable-size elements: the byte 1, the list's length, and each element preceded by its size, which is -1 for
///   null.
private struct ListFormat<Element>: Sendable {
    let element: Serde<Element>

    func serialize(_ list: [Element?], context: SerializationContext) throws -> [UInt8] {
        let hasLengths = element.fixedSize == nil
        var bytes: [UInt8] = [hasLengths ? 1 : 0]
        func append(_ number: Int) throws {
            guard let number = Int32(exactly: number) else {
                throw SerializationError("The list or one of its elements is too large.")
            }
            bytes.append(bigEndian: number)
        }
        if !hasLengths {
            let nullIndexes = list.indices.filter { list[$0] == nil }
            try append(nullIndexes.count)
            for index in nullIndexes { try append(index) }
        }
        try append(list.count)
        for value in list {
            let entry = try value.map { try element.serialize($0, context: context) }
            if hasLengths { try append(entry?.count ?? -1) }
            if let entry { bytes += entry }
        }
        return bytes
    }

    /// Decodes a list. Every element consumes input, so a corrupt count cannot cause a large allocation or a long loop.
    func deserialize(_ bytes: [UInt8], context: SerializationContext) throws -> [Element?] {
        var rest = bytes[...]
        func take(_ count: Int) throws -> ArraySlice<UInt8> {
            guard count >= 0, count <= rest.count else {
                throw SerializationError("The list is truncated or has an invalid length.")
            }
            defer { rest.removeFirst(count) }
            return rest.prefix(count)
        }
        func takeNumber(atLeast minimum: Int32 = 0) throws -> Int {
            let number = Int32(bigEndianBytes: try take(4))
            guard number >= minimum else {
                throw SerializationError("The list has the invalid count or length \(number).")
            }
            return Int(number)
        }
        let strategy = try take(1).first
        guard strategy == 1 || (strategy == 0 && element.fixedSize != nil) else {
            throw SerializationError("The first byte is not a list layout for this element type.")
        }
        let fixedSize = strategy == 0 ? element.fixedSize : nil
        var nullIndexes: Set<Int> = []
        if fixedSize != nil {
            for _ in 0..<(try takeNumber()) { nullIndexes.insert(try takeNumber()) }
        }
        var list: [Element?] = []
        for index in 0..<(try takeNumber()) {
            let length = try nullIndexes.contains(index) ? -1 : fixedSize ?? takeNumber(atLeast: -1)
            list.append(
                length < 0 ? nil : try element.deserialize(Array(take(length)), context: context))
        }
        return list
    }
}
