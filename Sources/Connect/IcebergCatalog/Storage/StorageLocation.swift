internal import ConnectAPI

/// A parsed location. Equal values name the same file, however their locations are spelled.
///
/// Iceberg does not percent-encode locations, so the path is taken literally.
enum StorageLocation: Hashable, CustomStringConvertible {
    case local(path: String)
    case s3(bucket: String, key: String)

    private static let s3Schemes = ["s3://", "s3a://", "s3n://"]
    private static let localSchemes = ["file://localhost/", "file:/", "/"]

    init(_ text: String) throws(ConnectError) {
        func remainder(after schemes: [String]) -> String? {
            schemes.first { text.utf8.starts(with: $0.utf8) }
                .map { String(decoding: text.utf8.dropFirst($0.utf8.count), as: UTF8.self) }
        }
        let hasHost = text.hasPrefix("file://") && !text.hasPrefix("file://localhost/")
        let isValid = !text.utf8.contains(0) && !text.pathSegments.contains("..")
        if isValid, let rest = remainder(after: Self.s3Schemes)?.pathSegments,
            let bucket = rest.first, bucket.isHostLabel
        {
            self = .s3(bucket: bucket, key: rest.dropFirst().joined(separator: "/"))
        } else if isValid, !hasHost || text.utf8.starts(with: "file:///".utf8),
            let rest = remainder(after: Self.localSchemes)?.pathSegments
        {
            self = .local(path: "/" + rest.filter { $0 != "" && $0 != "." }.joined(separator: "/"))
        } else {
            throw ConnectError(
                .config, "The location '\(text)' is not supported.",
                remedy: "Use s3://bucket/path, file:///path or an absolute path, without '..'.")
        }
    }

    var description: String {
        switch self {
        case .local(let path): "file://\(path)"
        case .s3(let bucket, let key): "s3://\(bucket)/\(key)"
        }
    }
}

extension String {
    /// The pieces between slashes. The split is by bytes, because a slash and a combining mark form one `Character`.
    var pathSegments: [String] {
        utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
    }

    var withoutTrailingSlashes: String {
        let count = utf8.reversed().prefix { $0 == UInt8(ascii: "/") }.count
        return String(decoding: utf8.dropLast(count), as: UTF8.self)
    }

    /// True if the text can be part of a host name, as a bucket or a region can.
    var isHostLabel: Bool {
        !isEmpty && allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-._".contains($0)) }
    }
}
