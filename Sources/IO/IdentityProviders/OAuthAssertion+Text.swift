internal import Bytes
internal import Cryptography
internal import Model
internal import Platform
internal import Ports
internal import TextFormats

extension OAuthAssertion {
    /// Returns the assertion for one token request. This method reads the files each time, so that a rotated key or
    /// assertion takes effect without a restart. It may block.
    func text(now: Timestamp) throws(LoginError) -> String {
        switch self {
        case .file(let path):
            let text = try Self.contents(of: path).filter { !$0.isWhitespace }
            // A file with other contents must not reach the endpoint, because it may contain an unrelated secret.
            let parts = text.split(separator: ".")
            guard parts.count == 3, parts.allSatisfy({ SharedBytes(base64URL: $0) != nil }) else {
                throw LoginError("the assertion file \(path) does not contain a signed JWT")
            }
            return text
        case .signed(let signing):
            let key = try signing.loadKey()
            let entropy = LinuxEntropy()
            let content = try signing.content(
                template: signing.templateFile.map(Self.contents), now: now,
                id: UUID.random(entropy.next))
            guard let signature = key.sign(SharedBytes(utf8: content)) else {
                throw LoginError("OpenSSL cannot sign with the key in \(signing.keyFile)")
            }
            return "\(content).\(signature.base64URL)"
        }
    }

    fileprivate static func contents(of path: String) throws(LoginError) -> String {
        do { return try LinuxFileSystem().text(of: path) } catch {
            throw LoginError("\(path) cannot be read: \(error.reason)")
        }
    }
}

extension OAuthAssertion.Signing {
    fileprivate func loadKey() throws(LoginError) -> SigningKey {
        let pem = SharedBytes(utf8: try OAuthAssertion.contents(of: keyFile))
        guard let key = SigningKey(pem: pem, passphrase: passphrase) else {
            throw LoginError(
                "\(keyFile) is not an RSA or P-256 private key in PEM format, or "
                    + "sasl.oauthbearer.assertion.private.key.passphrase is wrong")
        }
        guard key.algorithm.rawValue == algorithm else {
            throw LoginError(
                "the key in \(keyFile) cannot create \(algorithm) signatures. "
                    + "Set sasl.oauthbearer.assertion.algorithm to \(key.algorithm.rawValue)")
        }
        return key
    }

    /// Returns the encoded header and payload, which the signature covers (RFC 7515 §5.1). As in Kafka, the template
    /// overrides the configured claims, and the algorithm and the times override the template.
    func content(template: String?, now: Timestamp, id: UUID) throws(LoginError) -> String {
        var (header, payload) = try sections(ofTemplate: template ?? "{}")
        header["alg"] = .string(algorithm)
        header["typ"] = .string("JWT")
        for (name, value) in claims where payload[name] == nil { payload[name] = .string(value) }
        let seconds = now.rawValue / 1000
        payload["iat"] = .number(JSONNumber(seconds))
        payload["exp"] = .number(JSONNumber(seconds + Int64(lifetimeSeconds)))
        payload["nbf"] = .number(JSONNumber(seconds - Int64(notBeforeSeconds)))
        if includesID { payload["jti"] = .string(id.description) }
        return Self.encoded(header) + "." + Self.encoded(payload)
    }

    private typealias Section = [String: JSONValue]

    private func sections(ofTemplate text: String) throws(LoginError) -> (Section, Section) {
        let template = JSONValue(bytes: SharedBytes(utf8: text))
        func section(_ name: String) throws(LoginError) -> Section {
            guard template?.members != nil, let members = (template?[name] ?? .object([])).members
            else {
                throw LoginError(
                    "the assertion template \(templateFile ?? "") must be a JSON object whose "
                        + "members header and payload are objects")
            }
            return Section(members.map { ($0.name, $0.value) }) { _, later in later }
        }
        return (try section("header"), try section("payload"))
    }

    private static func encoded(_ section: Section) -> String {
        let members = section.sorted { $0.key < $1.key }.map {
            JSONValue.Member(name: $0.key, value: $0.value)
        }
        return SharedBytes(utf8: JSONValue.object(members).text()).base64URL
    }
}
