import Configuration
import Testing

@testable import ServerCore

@Suite("SSL principal mapping rules")
struct PrincipalMappingTests {
    private let subject = "CN=kafka1.example.com,OU=Servers,O=Example,C=DE"

    private func name(_ rules: String, _ subject: String? = nil) throws -> String? {
        try SSLPrincipalMapper(rules).name(for: subject ?? self.subject)
    }

    @Test func `a certificate subject is the principal name unless a rule rewrites it`() throws {
        #expect(try name("DEFAULT") == subject)
        #expect(try name("RULE:^CN=(.*?),OU=Servers.*$/$1/") == "kafka1.example.com")
        #expect(try name("RULE:^CN=(.*?), OU=People.*$/$1/, DEFAULT") == subject)
        #expect(
            try name("RULE:^CN=(.*?),OU=(.*?),O=(.*?),C=(.*?)$/$1@$2/U,DEFAULT")
                == "KAFKA1.EXAMPLE.COM@SERVERS")
        #expect(try name("RULE:.*[Cc][Nn]=([a-zA-Z0-9.]*).*/$1/L", "CN=Ann") == "ann")
        #expect(try name(#"RULE:^CN=([^.]*)\..*$/\$$1\/$12$9/"#) == "$kafka1/kafka12$9")
    }

    @Test func `a certificate subject has no principal if no rule matches`() throws {
        #expect(try name("RULE:^CN=(.*?)$/$1/", "OU=x") == nil)
        #expect(try name("") == nil)
    }

    @Test func `a rule that exceeds the match limit does not fall through to the next rule`() throws
    {
        #expect(try name("RULE:(a|aa)+/x/,DEFAULT", String(repeating: "a", count: 60) + "!") == nil)
    }

    @Test(arguments: [
        "rule", "RULE:a", "RULE:a/b", "RULE:a/b/X", "RULE:(/b/", "DEFAULTS", "RULE:a\\",
    ])
    func `a malformed principal mapping rule is rejected`(text: String) {
        #expect(throws: ConfigError.self) { try SSLPrincipalMapper(text) }
    }
}
