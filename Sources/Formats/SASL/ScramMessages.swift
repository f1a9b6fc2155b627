internal import Bytes

/// The attribute syntax of SCRAM messages (RFC 5802 §5.1).
enum ScramAttributes {
    /// Parses attributes such as `n=ann,r=abc`. Returns nil if an attribute lacks its name or its `=`.
    static func attributes(_ text: Substring) -> [(name: String, value: String)]? {
        var attributes: [(name: String, value: String)] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            guard let mark = part.firstIndex(of: "="), mark > part.startIndex else { return nil }
            attributes.append((String(part[..<mark]), String(part[part.index(after: mark)...])))
        }
        return attributes
    }

    /// Escapes `=` and `,` in a user name, because they are delimiters in a message.
    static func escaped(_ name: String) -> String {
        name.split(separator: "=", omittingEmptySubsequences: false).joined(separator: "=3D")
            .split(separator: ",", omittingEmptySubsequences: false).joined(separator: "=2C")
    }

    /// Reverses `escaped`. Returns nil for an invalid escape sequence.
    static func unescaped(_ text: String) -> String? {
        var name = ""
        let parts = text.split(separator: "=", omittingEmptySubsequences: false)
        for (index, part) in parts.enumerated() {
            guard index > 0 else {
                name += part
                continue
            }
            if part.hasPrefix("2C") {
                name += ","
            } else if part.hasPrefix("3D") {
                name += "="
            } else {
                return nil
            }
            name += part.dropFirst(2)
        }
        return name
    }
}

/// SCRAM's client-first message, such as `n,,n=ann,r=abc`.
struct ScramClientFirst: Hashable, Sendable {
    /// The GS2 header, up to the second comma: the channel binding flag and the authorization id.
    let header: String
    let authorizationID: String
    /// The message without its header. It is part of the AuthMessage that both sides sign.
    let bare: String
    let user: String
    let nonce: String
    /// Whether `user` is a delegation token id (KIP-48).
    let isToken: Bool

    init(user: String, nonce: String, isToken: Bool) {
        header = "n,,"
        authorizationID = ""
        self.user = user
        self.nonce = nonce
        self.isToken = isToken
        bare = "n=\(ScramAttributes.escaped(user)),r=\(nonce)" + (isToken ? ",tokenauth=true" : "")
    }

    init?(_ bytes: SharedBytes) {
        guard let text = bytes.utf8 else { return nil }
        let parts = text.split(separator: ",", maxSplits: 2, omittingEmptySubsequences: false)
        // TLS channel binding is not supported. No Kafka client uses it.
        guard parts.count == 3, parts[0] == "n" else { return nil }
        guard parts[1].isEmpty || parts[1].hasPrefix("a="),
            let authorizationID = ScramAttributes.unescaped(String(parts[1].dropFirst(2))),
            let attributes = ScramAttributes.attributes(parts[2]), attributes.count >= 2,
            attributes[0].name == "n", attributes[1].name == "r", !attributes[1].value.isEmpty,
            let user = ScramAttributes.unescaped(attributes[0].value), !user.isEmpty
        else { return nil }
        header = "n,\(parts[1]),"
        self.authorizationID = authorizationID
        bare = String(parts[2])
        self.user = user
        nonce = attributes[1].value
        isToken = attributes.contains { $0.name == "tokenauth" && $0.value.lowercased() == "true" }
    }

    var text: String { header + bare }
}

/// SCRAM's server-first message, such as `r=abcdef,s=…,i=4096`.
struct ScramServerFirst: Hashable, Sendable {
    let nonce: String
    let salt: SharedBytes
    let iterations: Int32
    let text: String

    init(nonce: String, salt: SharedBytes, iterations: Int32) {
        self.nonce = nonce
        self.salt = salt
        self.iterations = iterations
        text = "r=\(nonce),s=\(salt.base64),i=\(iterations)"
    }

    init?(_ bytes: SharedBytes) {
        guard let text = bytes.utf8, let attributes = ScramAttributes.attributes(text[...]),
            attributes.count >= 3, attributes[0].name == "r", attributes[1].name == "s",
            attributes[2].name == "i", let salt = SharedBytes(base64: attributes[1].value),
            !salt.isEmpty, let iterations = Int32(attributes[2].value), iterations > 0
        else { return nil }
        nonce = attributes[0].value
        self.salt = salt
        self.iterations = iterations
        self.text = text
    }
}

/// SCRAM's client-final message with the client's proof, such as `c=biws,r=abcdef,p=…`.
struct ScramClientFinal: Hashable, Sendable {
    let binding: SharedBytes
    let nonce: String
    let proof: SharedBytes
    /// The message without the proof. It is part of the AuthMessage that both sides sign.
    let signed: String

    static func signed(header: String, nonce: String) -> String {
        "c=\(SharedBytes(utf8: header).base64),r=\(nonce)"
    }

    init?(_ bytes: SharedBytes) {
        guard let text = bytes.utf8, let attributes = ScramAttributes.attributes(text[...]),
            attributes.count >= 3, attributes[0].name == "c", attributes[1].name == "r",
            let last = attributes.last, last.name == "p",
            let binding = SharedBytes(base64: attributes[0].value),
            let proof = SharedBytes(base64: last.value)
        else { return nil }
        self.binding = binding
        nonce = attributes[1].value
        self.proof = proof
        signed = String(text.dropLast(last.value.count + 3))
    }
}
