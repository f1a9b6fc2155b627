package import Bytes
package import ConnectAPI

/// A converter that exchanges buffers with the Kafka client directly, which spares two copies of each key and value.
package protocol SharedBytesConverter: Converter {
    func encodeShared(_ data: SchemaAndValue) throws(ConnectError) -> SharedBytes?
    func decodeShared(_ bytes: SharedBytes?) throws(ConnectError) -> SchemaAndValue
}

extension SharedBytesConverter {
    package func encode(_ data: SchemaAndValue, topic: String) throws(ConnectError) -> [UInt8]? {
        try encodeShared(data)?.array
    }

    package func decode(_ bytes: [UInt8]?, topic: String) throws(ConnectError) -> SchemaAndValue {
        try decodeShared(bytes.map { SharedBytes($0) })
    }
}

extension Array {
    /// Returns true if both arrays are copies of one array that has not changed since. The test takes constant time.
    @inlinable package func sharesStorage(with other: Self) -> Bool {
        span.isIdentical(to: other.span)
    }
}
