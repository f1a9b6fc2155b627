internal import Bytes
internal import Cryptography
public import Model
internal import Wire

/// What a token must say to be taken.
public struct TokenRules: Hashable, Sendable {
    /// Tokens without a signature are taken, which anybody can write. For development (KIP-255).
    public var isUnsigned = false
    /// Who must have given it out; nil for anybody with a key.
    public var issuer: Identifier?
    /// Of whom it must name one; empty for any.
    public var audiences: [Identifier] = []
    /// How far clocks may differ.
    public var clockSkew = Duration.seconds(30)
    /// Where the user's name stands.
    public var subjectClaim = "sub"
    /// Where the scopes stand.
    public var scopeClaim = "scope"
    /// Scopes that it must have, all of them.
    public var scopes: [Identifier] = []

    public init() {}
}

/// A JSON web token: claims that somebody has signed (RFC 7519, in the compact form of RFC 7515).
struct WebToken {
    let algorithm: String
    let keyID: Identifier?
    let claims: JSONValue
    let signed: SharedBytes
    let signature: SharedBytes

    /// Nil if the text is none.
    init?(_ text: Substring) {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 3, let header = Self.json(parts[0]), let claims = Self.json(parts[1]),
            let algorithm = header["alg"]?.string, let signature = SharedBytes(base64URL: parts[2])
        else { return nil }
        self.algorithm = algorithm
        keyID = header["kid"]?.string.map(Identifier.init)
        self.claims = claims
        signed = SharedBytes(utf8: "\(parts[0]).\(parts[1])")
        self.signature = signature
    }

    private static func json(_ part: Substring) -> JSONValue? {
        guard let text = SharedBytes(base64URL: part)?.utf8 else { return nil }
        do throws(JSONValue.ParseError) {
            return try JSONValue(parsing: text)
        } catch {
            return nil
        }
    }

    /// Who has it, if it may be taken.
    func identity(
        by rules: TokenRules, _ keys: WebKeySet, at now: Timestamp
    ) throws(LoginRefusal) -> ProvenIdentity {
        try checkSignature(rules, keys)
        let expiry = try checkTimes(rules, at: now)
        if let issuer = rules.issuer, claims["iss"]?.string.map(Identifier.init) != issuer {
            throw LoginRefusal(cause: "the token is not of the issuer \(issuer)")
        }
        let audiences = Self.words(claims["aud"], separator: nil).map(Identifier.init)
        guard rules.audiences.isEmpty || rules.audiences.contains(where: audiences.contains) else {
            throw LoginRefusal(
                cause: "the token is for none of \(rules.audiences.joined(separator: ", "))")
        }
        let scopes = Self.words(claims[rules.scopeClaim], separator: " ").map(Identifier.init)
        guard rules.scopes.allSatisfy(scopes.contains) else {
            throw LoginRefusal(
                cause: "the token has not all scopes of \(rules.scopes.joined(separator: ", "))")
        }
        guard let subject = claims[rules.subjectClaim]?.string, !subject.isEmpty else {
            throw LoginRefusal(cause: "the token has no claim \(rules.subjectClaim)")
        }
        return ProvenIdentity(principal: "User:\(subject)", expiry: expiry)
    }

    private func checkSignature(_ rules: TokenRules, _ keys: WebKeySet) throws(LoginRefusal) {
        guard !rules.isUnsigned else {
            guard algorithm == "none", signature.isEmpty else {
                throw LoginRefusal(cause: "the token is signed, and no keys are known to check it")
            }
            return
        }
        guard let known = VerificationKey.Algorithm(rawValue: algorithm) else {
            throw LoginRefusal(cause: "the token is signed by \(algorithm), not by RS256 or ES256")
        }
        guard let key = keys.key(named: keyID, known) else {
            throw LoginRefusal(cause: "no key is known that the token names")
        }
        guard key.hasSigned(signed, signature) else {
            throw LoginRefusal(cause: "the token's signature is wrong")
        }
    }

    /// Answers with the token's end.
    private func checkTimes(
        _ rules: TokenRules, at now: Timestamp
    ) throws(LoginRefusal) -> Timestamp {
        let skew = rules.clockSkew.inMilliseconds
        guard let expiry = time("exp") else {
            throw LoginRefusal(cause: "the token does not say when it expires")
        }
        guard now.rawValue < expiry.rawValue + skew else {
            throw LoginRefusal(cause: "the token has expired")
        }
        let issued = time("iat")
        guard issued != nil || rules.isUnsigned else {
            throw LoginRefusal(cause: "the token does not say when it was issued")
        }
        for start in [issued, time("nbf")] {
            guard let start, start.rawValue > now.rawValue + skew else { continue }
            throw LoginRefusal(cause: "the token is of the future")
        }
        return expiry
    }

    /// Seconds since 1970, which may have a fraction.
    private func time(_ claim: String) -> Timestamp? {
        // So far that sums with it stay numbers.
        guard let seconds = claims[claim]?.number, abs(seconds) < 1e14 else { return nil }
        return Timestamp(Int64(seconds * 1000))
    }

    /// A list, or one text, which a separator may divide.
    private static func words(_ value: JSONValue?, separator: Character?) -> [String] {
        if let list = value?.array { return list.compactMap(\.string) }
        guard let text = value?.string else { return [] }
        return separator.map { text.split(separator: $0).map { String($0) } } ?? [text]
    }
}
