#if canImport(FoundationEssentials)
public import FoundationEssentials
#else
public import Foundation
#endif

extension Serde where Value == Data {
    /// A serde that passes the bytes through unchanged.
    public static var data: Serde {
        Serde(serialize: { value, _ in Array(value) }, deserialize: { bytes, _ in Data(bytes) })
    }
}

extension Serde where Value == UUID {
    /// A serde that writes the 36 characters of a UUID in lowercase, like Kafka's `Serdes.UUID()`.
    public static var uuid: Serde {
        Serde(
            serialize: { value, _ in Array(value.uuidString.lowercased().utf8) },
            deserialize: { bytes, _ in
                guard let uuid = UUID(uuidString: String(decoding: bytes, as: UTF8.self)) else {
                    throw SerializationError("The data is not the text of a UUID.")
                }
                return uuid
            })
    }
}

extension Data: DefaultSerdeProviding {
    /// The default serde, ``Serde/data``.
    public static var serde: Serde<Data> { .data }
}

extension UUID: DefaultSerdeProviding {
    /// The default serde, ``Serde/uuid``.
    public static var serde: Serde<UUID> { .uuid }
}
