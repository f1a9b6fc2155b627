import Model
public import Serialization
public import StreamsCore

extension Serde {
    /// Returns a serde that encodes a windowed key as the inner key followed by the window start. The deserializer
    /// computes the window end from `size`. A sink partitions windowed keys by the inner key alone.
    public static func timeWindowed<Key>(_ inner: Serde<Key>, size: Duration) -> Serde
    where Value == Windowed<Key> {
        let size = size.inMilliseconds
        return windowedSerde(inner, suffix: 8) { bytes, window in
            bytes.append(int64: window.start)
        } read: { bytes, index in
            let start = bytes.int64(at: index)
            return Window(start: start, end: start.saturatingAdd(size))
        }
    }

    /// Returns a serde that encodes a session key as the inner key, the session end and the session start. A sink
    /// partitions session keys by the inner key alone.
    public static func sessionWindowed<Key>(_ inner: Serde<Key>) -> Serde
    where Value == Windowed<Key> {
        windowedSerde(inner, suffix: 16) { bytes, window in
            bytes.append(int64: window.end)
            bytes.append(int64: window.start)
        } read: { bytes, index in
            Window(start: bytes.int64(at: index + 8), end: bytes.int64(at: index))
        }
    }

    private static func windowedSerde<Key>(
        _ inner: Serde<Key>, suffix: Int,
        write: @escaping @Sendable (inout [UInt8], Window) -> Void,
        read: @escaping @Sendable ([UInt8], Int) -> Window
    ) -> Serde where Value == Windowed<Key> {
        var serde = Serde(
            serialize: { key, context in
                var bytes = try inner.serialize(key.key, context: context)
                write(&bytes, key.window)
                return bytes
            },
            deserialize: { bytes, context in
                let end = bytes.count - suffix
                guard end >= 0 else {
                    throw SerializationError(
                        "The serialized windowed key is too short to contain the window's timestamps."
                    )
                }
                let key = try inner.deserialize(Array(bytes[..<end]), context: context)
                return Windowed(key, window: read(bytes, end))
            })
        serde.unpartitionedSuffix = suffix
        return serde.blocking(if: inner.mayBlock)
    }

    /// Returns the partitioner that a sink uses by default for keys of this serde, or nil for the producer's default.
    func defaultPartitioner<RecordValue>() -> StreamPartitioner<Value, RecordValue>? {
        guard unpartitionedSuffix > 0 else { return nil }
        return .hashing { topic, key in
            let context = SerializationContext(topic: topic, isKey: true)
            return try serialize(key, context: context).dropLast(unpartitionedSuffix)
        }
    }
}
