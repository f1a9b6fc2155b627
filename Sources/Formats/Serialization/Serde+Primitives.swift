extension Serde where Value == String {
    /// A serde for UTF-8 text. As in Kafka, the deserializer replaces invalid sequences with U+FFFD.
    public static var string: Serde {
        Serde(
            append: { value, bytes in bytes.append(contentsOf: value.utf8) },
            read: { String(decoding: $0, as: UTF8.self) })
    }
}

extension Serde where Value == [UInt8] {
    /// A serde that passes the bytes through unchanged.
    public static var bytes: Serde {
        Serde(serialize: { value, _ in value }, deserialize: { bytes, _ in bytes })
    }
}

extension Serde where Value == Int16 {
    /// A serde that writes two bytes in big-endian order, like Kafka's `Serdes.Short()`.
    public static var int16: Serde { .fixedWidth(toBits: { $0 }, fromBits: { $0 }) }
}

extension Serde where Value == Int32 {
    /// A serde that writes four bytes in big-endian order, like Kafka's `Serdes.Integer()`.
    public static var int32: Serde { .fixedWidth(toBits: { $0 }, fromBits: { $0 }) }
}

extension Serde where Value == Int64 {
    /// A serde that writes eight bytes in big-endian order, like Kafka's `Serdes.Long()`.
    public static var int64: Serde { .fixedWidth(toBits: { $0 }, fromBits: { $0 }) }
}

extension Serde where Value == Int {
    /// A serde that writes eight bytes in big-endian order, like Kafka's `Serdes.Long()`.
    public static var int: Serde { .fixedWidth(toBits: { $0 }, fromBits: { $0 }) }
}

extension Serde where Value == Float {
    /// A serde that writes the four bytes of the IEEE 754 representation in big-endian order.
    public static var float: Serde {
        .fixedWidth(toBits: { $0.bitPattern }, fromBits: { Float(bitPattern: $0) })
    }
}

extension Serde where Value == Double {
    /// A serde that writes the IEEE 754 representation in big-endian order. As in Kafka, all NaNs have the same bytes.
    public static var double: Serde {
        .fixedWidth(
            toBits: { ($0.isNaN ? .nan : $0).bitPattern }, fromBits: { Double(bitPattern: $0) })
    }
}

extension Serde where Value == Bool {
    /// A serde that writes one byte, which is 1 for true and 0 for false.
    public static var bool: Serde {
        Serde(
            serialize: { value, _ in [value ? 1 : 0] },
            deserialize: { bytes, _ in
                guard bytes.count == 1, bytes[0] <= 1 else {
                    throw SerializationError("A Bool must be one byte with the value 0 or 1.")
                }
                return bytes[0] == 1
            })
    }
}

extension Serde {
    @inline(__always)
    private static func fixedWidth<Bits: FixedWidthInteger & Sendable>(
        toBits: @escaping @Sendable (Value) -> Bits, fromBits: @escaping @Sendable (Bits) -> Value
    ) -> Serde {
        let size = Bits.bitWidth / 8
        var serde = Serde(
            append: { value, bytes in bytes.append(bigEndian: toBits(value)) },
            read: { bytes in
                guard bytes.count == size else {
                    throw SerializationError(
                        "A value of type \(Value.self) must have \(size) bytes, but the data has \(bytes.count)."
                    )
                }
                return fromBits(Bits(bigEndianBytes: bytes))
            })
        serde.fixedSize = size
        return serde
    }
}

extension [UInt8] {
    mutating func append<Bits: FixedWidthInteger>(bigEndian bits: Bits) {
        append(addingCapacity: Bits.bitWidth / 8) { output in
            for shift in stride(from: Bits.bitWidth - 8, through: 0, by: -8) {
                output.append(UInt8(truncatingIfNeeded: bits >> shift))
            }
        }
    }
}

extension FixedWidthInteger {
    init(bigEndianBytes bytes: ArraySlice<UInt8>) {
        self = bytes.reduce(0) { $0 << 8 | Self(truncatingIfNeeded: $1) }
    }
}

extension String: DefaultSerdeProviding {
    /// The default serde, ``Serde/string``.
    public static var serde: Serde<String> { .string }
}

extension [UInt8]: DefaultSerdeProviding {
    /// The default serde, ``Serde/bytes``.
    public static var serde: Serde<[UInt8]> { .bytes }
}

extension Int16: DefaultSerdeProviding {
    /// The default serde, ``Serde/int16``.
    public static var serde: Serde<Int16> { .int16 }
}

extension Int32: DefaultSerdeProviding {
    /// The default serde, ``Serde/int32``.
    public static var serde: Serde<Int32> { .int32 }
}

extension Int64: DefaultSerdeProviding {
    /// The default serde, ``Serde/int64``.
    public static var serde: Serde<Int64> { .int64 }
}

extension Int: DefaultSerdeProviding {
    /// The default serde, ``Serde/int``.
    public static var serde: Serde<Int> { .int }
}

extension Float: DefaultSerdeProviding {
    /// The default serde, ``Serde/float``.
    public static var serde: Serde<Float> { .float }
}

extension Double: DefaultSerdeProviding {
    /// The default serde, ``Serde/double``.
    public static var serde: Serde<Double> { .double }
}

extension Bool: DefaultSerdeProviding {
    /// The default serde, ``Serde/bool``.
    public static var serde: Serde<Bool> { .bool }
}
