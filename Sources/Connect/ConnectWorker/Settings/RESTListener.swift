internal import ConnectAPI
internal import Ports

/// An address on which the REST API listens.
struct RESTListener: Hashable, Sendable {
    var scheme: String
    /// The host, without brackets. The empty string means all interfaces.
    var host: String
    var port: UInt16

    var authority: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    var isWildcard: Bool { ["", "0.0.0.0", "::"].contains(host) }

    static func parse(_ urls: [String]) throws(InvalidValue) -> [RESTListener] {
        try urls.map { url throws(InvalidValue) in
            let scheme = url.prefix { $0 != ":" }.lowercased()
            let rest = url.drop { $0 != ":" }
            let authority = rest.dropFirst(3).prefix { $0 != "/" }
            guard ["http", "https"].contains(scheme), rest.hasPrefix("://"),
                let colon = authority.lastIndex(of: ":"),
                let port = UInt16(authority[colon...].dropFirst())
            else {
                throw InvalidValue(
                    "A listener must have the form http://host:port or https://host:port.")
            }
            return RESTListener(
                scheme: scheme, host: authority[..<colon].filter { !"[]".contains($0) }, port: port)
        }
    }

    /// Parses the worker's setting `metrics.listener`. Like the broker's setting of that name, the value has the form
    /// `host:port`, without a URL scheme. Returns nil for an empty value.
    static func parse(metricsAddress text: String) throws(InvalidValue) -> RESTListener? {
        guard !text.isEmpty else { return nil }
        let invalid = InvalidValue("The value must have the form host:port.")
        guard !text.contains("/") else { throw invalid }
        do { return try parse(["http://" + text])[0] } catch { throw invalid }
    }
}

/// The parser of `response.http.headers.config` (KIP-577).
enum ResponseHeaderRules {
    /// Parses comma-separated `add` and `set` rules. A rule that contains a comma must be in double quotes.
    static func parse(_ text: String) throws(InvalidValue) -> [HTTPHeaderField] {
        var (rules, isQuoted) = ([""], false)
        for character in text {
            switch character {
            case "\"": isQuoted.toggle()
            case "," where !isQuoted: rules.append("")
            default: rules[rules.count - 1].append(character)
            }
        }
        return try rules.map(\.trimmedAsInJava).filter { !$0.isEmpty }.map {
            rule throws(InvalidValue) in
            let parts = rule.split(separator: ":", maxSplits: 1)
            let words = parts.first?.split(separator: " ") ?? []
            guard parts.count == 2, words.count == 2,
                ["add", "set"].contains(words[0].lowercased())
            else {
                throw InvalidValue(
                    "A rule must have the form `add Name: value` or `set Name: value`.")
            }
            return HTTPHeaderField(String(words[1]), parts[1].trimmedAsInJava)
        }
    }
}
