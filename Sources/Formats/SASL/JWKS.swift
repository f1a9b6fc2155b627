public import Bytes
internal import Cryptography
internal import Model
internal import TextFormats

/// A JSON Web Key Set (JWKS, RFC 7517 §5): the public keys of a token issuer.
public struct JWKS: Sendable {
    private struct Entry: Sendable {
        let id: Identifier?
        let key: VerificationKey
    }

    /// The maximum number of keys that are parsed. Providers typically publish only a few.
    static let countMax = 1_000

    /// An error in parsing a key set.
    public struct ParseError: Error, Hashable, Sendable, CustomStringConvertible {
        public let description: String
    }

    private var entries: [Entry] = []

    /// Creates an empty key set.
    public init() {}

    /// Parses a key set. Encryption keys and keys for unsupported algorithms are skipped.
    public init(parsing text: String) throws(ParseError) {
        let json: JSONValue
        do throws(JSONValue.ParseError) {
            json = try JSONValue(parsing: text)
        } catch {
            throw ParseError(description: error.description)
        }
        guard let keys = json["keys"]?.array else {
            throw ParseError(description: "the JWKS has no 'keys' array")
        }
        entries = keys.prefix(Self.countMax).compactMap { json in
            guard json["use"]?.string ?? "sig" == "sig" else { return nil }
            return Self.key(json).map {
                Entry(id: json["kid"]?.string.map(Identifier.init), key: $0)
            }
        }
        guard !entries.isEmpty else {
            throw ParseError(
                description: "the JWKS has no RSA key of at least 2048 bits and no P-256 key")
        }
    }

    private static func key(_ json: JSONValue) -> VerificationKey? {
        func number(_ name: String) -> SharedBytes? {
            json[name]?.string.flatMap { SharedBytes(base64URL: $0) }
        }
        switch json["kty"]?.string {
        case "RSA":
            guard let modulus = number("n"), let exponent = number("e") else { return nil }
            return VerificationKey(modulus: modulus, exponent: exponent)
        case "EC":
            guard json["crv"]?.string == "P-256", let x = number("x"), let y = number("y") else {
                return nil
            }
            return VerificationKey(x: x, y: y)
        default: return nil
        }
    }

    /// Returns true if `message` is a client's OAUTHBEARER message with a signed token whose key is not in this set.
    public func lacksKey(forClientMessage message: SharedBytes) -> Bool {
        var budget = UnicodeNormalizationBudget()
        guard let text = message.utf8, budget.charge(text),
            let token = OAuthBearerServer.parseInitialResponse(of: text).flatMap({ JWT($0.token) }),
            let algorithm = VerificationKey.Algorithm(rawValue: token.algorithm)
        else { return false }
        return key(named: token.keyID, algorithm) == nil
    }

    /// Returns the public key for a token's key id. If the token has no key id, returns a key only if it is the only
    /// one that uses the token's algorithm.
    func key(named id: Identifier?, _ algorithm: VerificationKey.Algorithm) -> VerificationKey? {
        let matching = entries.filter {
            $0.key.algorithm == algorithm && (id == nil || $0.id == id)
        }
        return matching.count == 1 ? matching[0].key : nil
    }
}
