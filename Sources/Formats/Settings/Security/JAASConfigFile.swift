public import TextFormats

/// A JAAS configuration file, as named by `java.security.auth.login.config`. Each section lists login modules.
///
///     KafkaServer {
///       org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="…" user_ann="…";
///     };
public struct JAASConfigFile: Hashable, Sendable {
    let sections: [String: [LoginModule]]

    /// The error for text that is not a valid JAAS configuration file.
    public struct ParseError: Error, Hashable, Sendable, CustomStringConvertible {
        /// The reason why the file was rejected.
        public let description = "the file has no section of the form Name { … };"
    }

    /// The first login module of the section `KafkaClient`, which applies to clients without `sasl.jaas.config`.
    public var clientModule: LoginModule? { sections["KafkaClient"]?.first }

    /// Returns the login modules of a section in order. The array is empty if the file has no such section.
    public func modules(inSection name: String) -> [LoginModule] { sections[name] ?? [] }

    /// Parses the text of a JAAS configuration file. As in Java, the file may be empty.
    ///
    /// - Throws: ``ParseError`` if the text is malformed.
    public init(parsing text: String) throws(ParseError) {
        var parser = LoginModule.Parser(text, isFile: true)
        var sections: [String: [LoginModule]] = [:]
        while !parser.isAtEnd {
            guard let section = parser.word(), parser.take("{") else { throw ParseError() }
            while !parser.take("}") {
                do throws(LoginModule.ParseError) {
                    sections[section, default: []].append(try LoginModule(&parser))
                } catch {
                    throw ParseError()
                }
            }
            guard parser.take(";") else { throw ParseError() }
        }
        self.sections = sections
    }
}

extension Properties {
    /// Fills in `sasl.jaas.config` from `file` for each listener that does not set it. The login modules come from the
    /// section `<listener>.KafkaServer`, with `KafkaServer` as the fallback.
    public mutating func applyJAASConfig(from file: JAASConfigFile) {
        let listed = (self["listeners"] ?? "").split(separator: ",").map {
            $0.split(separator: ":").first.map { String($0).trimmed } ?? ""
        }
        let named = ["controller.listener.names", "inter.broker.listener.name"]
            .flatMap { (self[$0] ?? "").split(separator: ",").map { String($0).trimmed } }
        for listener in Set(listed + named).map({ $0.lowercased() }).sorted()
        where !listener.isEmpty {
            let modules = file.sections["\(listener).KafkaServer"] ?? file.sections["KafkaServer"]
            for module in modules ?? [] { take(module, for: listener) }
        }
    }

    private mutating func take(_ module: LoginModule, for listener: String) {
        let mechanisms: [String] =
            switch module.name {
            case "PlainLoginModule": ["plain"]
            case "ScramLoginModule": ["scram-sha-256", "scram-sha-512"]
            case "OAuthBearerLoginModule": ["oauthbearer"]
            case "Krb5LoginModule": ["gssapi"]
            default: []
            }
        let setting = "sasl.jaas.config"
        for mechanism in mechanisms {
            let own = "listener.name.\(listener).\(mechanism).\(setting)"
            guard self[own] == nil, self["listener.name.\(listener).\(setting)"] == nil,
                self[setting] == nil
            else { continue }
            self[own] = module.text
        }
    }
}
