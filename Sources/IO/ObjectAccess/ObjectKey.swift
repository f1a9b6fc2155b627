public import Ports

/// The rules for the keys of objects.
public enum ObjectKey {
    /// The maximum length of a key in UTF-8 bytes, which is the limit of Amazon S3.
    public static let lengthMax = 1_024

    /// Splits `key` at its slashes, and omits empty components.
    public static func components(of key: String) -> [String] {
        // Split the bytes, because Swift treats a slash that is followed by a combining mark as one `Character`.
        key.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Throws an error of the kind `rejected` if `key` is empty, is too long, contains a control character, or has the
    /// component `.` or `..`, with which it could refer to an object outside the store.
    public static func validate(_ key: String) throws(ObjectStorageError) {
        let components = components(of: key)
        guard !components.isEmpty, key.utf8.count <= lengthMax,
            key.utf8.allSatisfy({ $0 >= 0x20 }), !components.contains("."),
            !components.contains("..")
        else {
            throw ObjectStorageError(
                .rejected, "\(key.prefix(lengthMax).debugDescription) is not a valid object key.")
        }
    }
}
