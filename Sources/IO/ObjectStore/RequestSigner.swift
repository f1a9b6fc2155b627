internal import Bytes
internal import Cryptography
internal import Model
internal import Ports
internal import TextFormats

/// A signer that adds an AWS Signature Version 4 to the Authorization header of a request.
struct RequestSigner {
    /// The name of the AWS service, such as `s3` or `sts`.
    let service: String
    let region: String
    let host: String
    /// Whether the signature covers the body, which requires hashing the body.
    var signsBody = true

    /// Adds the headers that authenticate `request`. The signature covers all its headers.
    ///
    /// - Parameters:
    ///   - path: the percent-encoded path.
    ///   - query: the percent-encoded query, sorted by name, with `=` after every name.
    func sign(
        _ request: inout HTTPClientRequest, path: String, query: String,
        credentials: AWSCredentials, now: Timestamp
    ) throws(CryptographyError) {
        // The signature needs ISO 8601 without separators and milliseconds, such as 20130524T000000Z.
        let time = String(now.iso8601.prefix { $0 != "." }.filter { $0 != "-" && $0 != ":" }) + "Z"
        let bodyHash =
            signsBody ? Self.hexString(try SHA256.hash(request.body ?? .empty)) : "UNSIGNED-PAYLOAD"
        request.headers += [
            HTTPHeaderField("host", host), HTTPHeaderField("x-amz-content-sha256", bodyHash),
            HTTPHeaderField("x-amz-date", time),
        ]
        if let token = credentials.sessionToken {
            request.headers.append(HTTPHeaderField("x-amz-security-token", token))
        }
        let headers = request.headers.map { (name: $0.name.lowercased(), value: $0.value) }.sorted {
            $0.name < $1.name
        }
        let names = headers.map(\.name).joined(separator: ";")
        let canonical =
            [request.method, path, query] + headers.map { "\($0.name):\($0.value)" } + [
                "", names, bodyHash,
            ]
        let requestHash = Self.hexString(
            try SHA256.hash(SharedBytes(utf8: canonical.joined(separator: "\n"))))
        let scopeParts = [String(time.prefix(8)), region, service, "aws4_request"]
        let scope = scopeParts.joined(separator: "/")
        // A chain of HMACs derives the signing key, and the last HMAC in this loop computes the signature.
        var signature = SharedBytes(utf8: "AWS4" + credentials.secretKey)
        for text in scopeParts + ["AWS4-HMAC-SHA256\n\(time)\n\(scope)\n\(requestHash)"] {
            signature = try SHA256.hmac(SharedBytes(utf8: text), key: signature)
        }
        let fields =
            "Credential=\(credentials.accessKey)/\(scope), SignedHeaders=\(names), "
            + "Signature=\(Self.hexString(signature))"
        request.headers.append(HTTPHeaderField("Authorization", "AWS4-HMAC-SHA256 \(fields)"))
    }

    private static func hexString(_ bytes: SharedBytes) -> String {
        bytes.array.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}

extension HTTPClientResponse {
    /// The code of an AWS error response, or the empty string. Unlike the error's message, the code never quotes the
    /// request, which may contain a session token.
    var errorCode: String { String((xmlElementText("Code") ?? "").prefix(64)) }

    /// The store's explanation of an error, shortened and without control characters, or nil if there is none.
    var errorMessage: String? {
        guard let text = xmlElementText("Message"), !text.isEmpty else { return nil }
        let scalars = (S3ListingPage.unescape(text) ?? text).unicodeScalars.prefix(300)
        return String(scalars.map { $0.value < 0x20 || $0.value == 0x7f ? " " : Character($0) })
    }

    /// Returns the text of the first XML element with this name. AWS's responses do not need a full XML parser.
    func xmlElementText(_ name: String) -> String? {
        let pieces = body.array.split(separator: UInt8(ascii: "<"))
        guard let piece = pieces.first(where: { $0.starts(with: "\(name)>".utf8) }) else {
            return nil
        }
        return String(decoding: piece.dropFirst(name.utf8.count + 1), as: UTF8.self)
    }
}

/// Returns the URL of an AWS service in a region.
func awsEndpoint(service: String, region: String) -> String {
    "https://\(service).\(region).amazonaws.com\(region.hasPrefix("cn-") ? ".cn" : "")"
}
