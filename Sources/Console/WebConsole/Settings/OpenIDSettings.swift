public import Configuration

/// The registration of the console at an OpenID Connect provider, from the `console.oidc.*` settings. The value
/// contains a secret, so it must never be printed.
public struct OpenIDSettings: Sendable {
    /// The provider's issuer identifier, exactly as the `iss` claim of its tokens contains it.
    let issuer: String
    let clientID: String
    /// The client secret, or nil for a public client.
    let clientSecret: String?
    /// The address at which browsers open the console. The provider sends the browser back to this address.
    let redirectURL: String
    let scopes: [String]
    /// Further parameters of the authorization request, such as `audience`.
    let authorizationParameters: [(name: String, value: String)]

    /// Reads the settings. Returns nil if none of the provider's settings is set.
    ///
    /// - Parameter text: Returns the value of a setting, or nil or an empty string if it is unset.
    public init?(_ text: (String) -> String?) throws(ConfigError) {
        func optional(_ name: String) -> String? {
            text(name).flatMap { $0.isEmpty ? nil : $0 }
        }
        func url(_ name: String) throws(ConfigError) -> String {
            guard let url = optional(name), Self.host(of: url) != nil else {
                throw ConfigError(
                    name, value: optional(name),
                    allowed: "an http or https URL without a query or a fragment")
            }
            return url
        }
        func list(_ name: String) -> [String] {
            (optional(name) ?? "").split { $0 == "," || $0 == " " }.map(String.init)
        }
        let registration = [
            "console.oidc.issuer.url", "console.oidc.client.id", "console.oidc.client.secret",
            "console.oidc.redirect.url",
        ]
        guard registration.contains(where: { optional($0) != nil }) else { return nil }
        (issuer, redirectURL) = (
            try url("console.oidc.issuer.url"), try url("console.oidc.redirect.url")
        )
        guard let clientID = optional("console.oidc.client.id") else {
            throw ConfigError(
                "console.oidc.client.id", value: nil, allowed: "the console's ID at the provider")
        }
        (self.clientID, clientSecret) = (clientID, optional("console.oidc.client.secret"))
        scopes = ["openid"] + list("console.oidc.scopes").filter { $0 != "openid" }
        authorizationParameters = try list("console.oidc.authorization.parameters").map {
            pair throws(ConfigError) in
            let parts = pair.split(separator: "=", maxSplits: 1)
            guard parts.count == 2 else {
                throw ConfigError(
                    "console.oidc.authorization.parameters", value: pair,
                    allowed: "a list of name=value pairs")
            }
            return (String(parts[0]), String(parts[1]))
        }
    }

    /// The host name in `redirectURL`.
    var publicHost: String { Self.host(of: redirectURL) ?? "" }

    /// Returns the host of an HTTP or HTTPS URL. Returns nil for other text, and for a URL with credentials, a query
    /// or a fragment.
    private static func host(of url: String) -> String? {
        guard let scheme = ["https://", "http://"].first(where: url.hasPrefix),
            !url.contains(where: { $0 == "?" || $0 == "#" || $0.isWhitespace })
        else { return nil }
        let authority = url.dropFirst(scheme.count).prefix { $0 != "/" }
        let host = authority.prefix { $0 != ":" }
        return host.isEmpty || authority.contains("@") ? nil : String(host)
    }
}
