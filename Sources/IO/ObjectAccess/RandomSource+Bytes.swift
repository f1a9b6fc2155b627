public import Bytes
public import Ports

extension RandomSource {
    /// Returns `count` random bytes, such as the key or a nonce of an encrypted object.
    public func bytes(count: Int) -> SharedBytes {
        var writer = ByteWriter(capacity: count + 8)
        while writer.count < count { writer.uint64(next()) }
        return writer.finish()[0..<count]
    }
}
