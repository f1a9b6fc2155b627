public import Bytes
public import Ports

/// A complete HTTP request, as a handler receives it.
public struct HTTPRequest: Sendable {
    public let method: String
    /// The path and query as the client sent them, without decoding.
    public let target: String
    /// The percent-decoded, non-empty segments of the path. A segment may contain `/`, or be `..`.
    public let segments: [String]
    /// The decoded query parameters, in order. A parameter without `=` has an empty value.
    public let query: [(name: String, value: String)]
    public let headers: [HTTPHeaderField]
    public let body: SharedBytes
    /// The client's IP address.
    public let peer: String
    /// The server cancels a request when its client disconnects, and when the handler's time is up.
    public let cancellation = RequestCancellation()

    /// Returns nil if `target` does not start with `/`, has a malformed escape, or does not decode to UTF-8. Also
    /// returns nil if the request's text exceeds a `UnicodeNormalizationBudget`, because handlers compare and hash it.
    public init?(
        method: String, target: String, headers: [HTTPHeaderField] = [], body: SharedBytes = .empty,
        peer: String = ""
    ) {
        guard target.utf8.first == UInt8(ascii: "/") else { return nil }
        let parts = target.utf8.split(separator: UInt8(ascii: "?"), maxSplits: 1)
        var segments: [String] = []
        for segment in parts[0].split(separator: UInt8(ascii: "/")) {
            guard let decoded = PercentEncoding.decode(segment) else { return nil }
            segments.append(decoded)
        }
        var query: [(name: String, value: String)] = []
        for pair in parts.dropFirst().flatMap({ $0.split(separator: UInt8(ascii: "&")) }) {
            let spaced = pair.map { $0 == UInt8(ascii: "+") ? UInt8(ascii: " ") : $0 }
            let name = spaced.prefix { $0 != UInt8(ascii: "=") }
            guard let value = PercentEncoding.decode(spaced.dropFirst(name.count + 1)),
                let name = PercentEncoding.decode(name)
            else { return nil }
            query.append((name, value))
        }
        var budget = UnicodeNormalizationBudget()
        let texts = [method] + segments + query.flatMap { [$0.name, $0.value] }
        guard texts.allSatisfy({ budget.charge($0) }),
            headers.allSatisfy({ budget.charge($0.name) && budget.charge($0.value) })
        else { return nil }
        (self.method, self.target, self.segments, self.query) = (method, target, segments, query)
        (self.headers, self.body, self.peer) = (headers, body, peer)
    }

    /// Returns the value of the first header with this name, ignoring case.
    public func header(_ name: String) -> String? {
        let name = name.lowercased()
        return headers.first { $0.name.lowercased() == name }?.value
    }

    /// Returns all values of a query parameter.
    public func parameters(_ name: String) -> [String] {
        query.filter { $0.name == name }.map(\.value)
    }

    /// The credentials of a `Basic` authorization header (RFC 7617), or nil if it is missing or malformed.
    public var basicCredentials: (user: String, password: String)? {
        let words = header("Authorization")?.split(separator: " ") ?? []
        guard words.count == 2, words[0].lowercased() == "basic",
            let text = SharedBytes(base64: words[1])?.utf8,
            let colon = text.utf8.firstIndex(of: UInt8(ascii: ":"))
        else { return nil }
        return (
            String(decoding: text.utf8[..<colon], as: UTF8.self),
            String(decoding: text.utf8[colon...].dropFirst(), as: UTF8.self)
        )
    }
}
