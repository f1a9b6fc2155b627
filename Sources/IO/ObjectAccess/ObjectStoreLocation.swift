internal import HTTP

/// The reason why a text is not the location of an object store.
public struct ObjectStoreLocationError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The problem and the expected form, as complete sentences. The message contains no secrets.
    public let description: String

    init(_ description: String) { self.description = description }
}

/// The place where an object store keeps its objects.
public enum ObjectStoreLocation: Hashable, Sendable, CustomStringConvertible {
    /// A directory with an absolute path, in which each object is a file.
    case directory(path: String)
    case s3(S3Location)

    /// Parses `file:///path` or `s3://bucket/prefix`, where the prefix is optional.
    ///
    /// An S3 URL may have the query parameters `endpoint`, `region`, `path-style`, `storage-class` and `checksum`.
    public init(url: String) throws(ObjectStoreLocationError) {
        if url.utf8.starts(with: "file://".utf8) {
            let path = try Self.decode(url.utf8.dropFirst("file://".utf8.count))
            guard path.utf8.first == UInt8(ascii: "/"), !url.utf8.contains(UInt8(ascii: "?")) else {
                throw ObjectStoreLocationError(
                    "A file URL needs an absolute path and has no parameters. "
                        + "Write it with three slashes, as in file:///var/lib/objects.")
            }
            self = .directory(path: "/" + ObjectKey.components(of: path).joined(separator: "/"))
        } else if url.utf8.starts(with: "s3://".utf8) {
            self = .s3(try S3Location(parsing: url.utf8.dropFirst("s3://".utf8.count)))
        } else {
            throw ObjectStoreLocationError(
                "The URL has no supported scheme. Use s3://bucket/prefix for Amazon S3 or a "
                    + "compatible store, or file:///path for a directory.")
        }
    }

    /// The URL without query parameters.
    public var description: String {
        switch self {
        case .directory(let path): "file://\(path)"
        case .s3(let s3):
            "s3://\(s3.bucket)" + (s3.prefix.isEmpty ? "" : "/" + s3.prefix.dropLast())
        }
    }

    static func decode(_ bytes: some Sequence<UInt8>) throws(ObjectStoreLocationError) -> String {
        guard let text = PercentEncoding.decode(bytes), !text.utf8.contains(where: { $0 < 0x20 })
        else {
            throw ObjectStoreLocationError(
                "The URL contains a control character or a malformed escape. "
                    + "Write a percent sign as %25.")
        }
        return text
    }
}
