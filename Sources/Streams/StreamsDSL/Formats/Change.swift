import Serialization

/// An update of one row of a table. A table's processors forward a `Change` as the record value, even for a deletion.
struct Change<Value> {
    var new: Value?
    /// The previous value, if a downstream operator requested old values.
    var old: Value?
    /// True unless the change is an out-of-order update of a versioned table.
    var isLatest = true

    /// Returns the serde of a table's repartition topic (Kafka's `ChangedSerializer`). The layouts are `old ‖ 0`,
    /// `new ‖ 1` and `varint length of new ‖ new ‖ old ‖ 2`.
    static func serde(_ inner: Serde<Value>) -> Serde<Change> {
        Serde(
            serialize: { change, context in
                let new = try change.new.map { try inner.serialize($0, context: context) }
                let old = try change.old.map { try inner.serialize($0, context: context) }
                switch (new, old) {
                case (let new?, let old?): return encodeVarint(new.count) + new + old + [2]
                case (let new?, nil): return new + [1]
                case (nil, let old?): return old + [0]
                case (nil, nil):
                    throw SerializationError(
                        "The table update has neither an old value nor a new value.")
                }
            },
            deserialize: { bytes, context in
                func deserializeValue(_ bytes: ArraySlice<UInt8>) throws -> Value {
                    try inner.deserialize(Array(bytes), context: context)
                }
                var body = bytes.dropLast()
                if bytes.last == 0 { return Change(old: try deserializeValue(body)) }
                if bytes.last == 1 { return Change(new: try deserializeValue(body)) }
                guard bytes.last == 2, let count = takeVarint(&body), count <= body.count else {
                    throw SerializationError("The record is not a valid table update.")
                }
                return Change(
                    new: try deserializeValue(body.prefix(count)),
                    old: try deserializeValue(body.dropFirst(count)))
            })
    }

    private static func encodeVarint(_ count: Int) -> [UInt8] {
        var rest = UInt(count) << 1
        var bytes: [UInt8] = []
        while rest >= 0x80 {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        return bytes + [UInt8(rest)]
    }

    /// Removes and decodes a zigzag varint. Returns nil if the varint is truncated, too long or negative.
    private static func takeVarint(_ bytes: inout ArraySlice<UInt8>) -> Int? {
        var zigzag = 0
        for shift in stride(from: 0, through: 28, by: 7) {
            guard let byte = bytes.popFirst() else { return nil }
            zigzag |= Int(byte & 0x7F) << shift
            if byte < 0x80 { return zigzag & 1 == 0 ? zigzag >> 1 : nil }
        }
        return nil
    }
}
