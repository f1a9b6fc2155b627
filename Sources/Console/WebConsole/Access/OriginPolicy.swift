internal import HTTPRouting

/// The checks that keep other web sites from using the console through a user's browser.
struct OriginPolicy: Sendable {
    /// The length of the longest DNS name with a port.
    private static let authorityBytesMax = 260

    private let allowedHosts: Set<String>

    init(_ settings: ConsoleSettings) {
        allowedHosts = Set((settings.allowedHosts + [settings.boundHost]).map { $0.lowercased() })
            .subtracting([""])
    }

    /// Rejects a `Host` header that an attacker's DNS server could have pointed at this machine (DNS rebinding).
    func checkHost(of request: HTTPRequest) throws(APIError) {
        let authority = request.header("Host") ?? ""
        let host = authority.utf8.count <= Self.authorityBytesMax ? Self.host(in: authority) : ""
        let isIPv6Address =
            host.hasPrefix("[") && host.hasSuffix("]")
            && host.dropFirst().dropLast().allSatisfy { $0.isHexDigit || $0 == ":" || $0 == "." }
        guard
            host == "localhost" || host.isIPv4Address || isIPv6Address
                || allowedHosts.contains(host)
        else {
            throw APIError(
                .hostNotAllowed,
                "The console does not serve this host name, as a protection against DNS rebinding. "
                    + "Use an IP address, or add the name to console.allowed.hosts (--allowed-host "
                    + "for martlet console).")
        }
    }

    /// Rejects an API request that a page of another origin has sent.
    func checkOrigin(of request: HTTPRequest) throws(APIError) {
        let rejection = APIError(.csrf, "The console does not accept requests from other sites.")
        // Browsers set this header themselves, so it is reliable even if a proxy rewrites `Host`.
        if let site = request.header("Sec-Fetch-Site") {
            guard site == "same-origin" || site == "none" else { throw rejection }
        } else if let origin = request.header("Origin")?.lowercased() {
            let host = request.header("Host")?.lowercased() ?? ""
            guard origin == "http://\(host)" || origin == "https://\(host)" else { throw rejection }
        }
    }

    /// Returns the host of `host:port` in lower case. An IPv6 address keeps its brackets.
    private static func host(in authority: String) -> String {
        guard let colon = authority.lastIndex(of: ":"), !authority.hasSuffix("]") else {
            return authority.lowercased()
        }
        return authority[..<colon].lowercased()
    }
}
