import Configuration
import SASL
import Testing

@testable import ServerCore

@Suite("Kerberos principal mapping rules")
struct KerberosShortNamerTests {
    private func name(_ principal: String, _ rules: String...) throws -> String {
        try KerberosShortNamer(rules, defaultRealm: "HOME").name(for: principal)
    }

    @Test func `the first matching rule maps a principal to a user name`() throws {
        #expect(try name("ann@HOME", "DEFAULT") == "ann")
        #expect(try name("kafka/host@HOME", "DEFAULT") == "kafka")
        #expect(try name("Ann@AWAY", "DEFAULT", "RULE:[1:$1@$0](.*@AWAY)s/@.*///L") == "ann")
        #expect(try name("a/b@AWAY", "RULE:[1:$1]", "RULE:[2:$2-$1]/U") == "B-A")
        #expect(try name("a.b.c@HOME", #"RULE:[1:$1]s/\./_/"#) == "a_b.c")
        #expect(try name("a.b.c@HOME", #"RULE:[1:$1]s/\./_/gU"#) == "A_B_C")
    }

    @Test(arguments: ["ann@AWAY", "a/b/c@HOME", "ann", "a@b@HOME", "kafka/host@HOME"])
    func `a principal is rejected if it is malformed, unmatched or mapped to a name with a slash`(
        principal: String
    ) {
        #expect(throws: ServerAuthenticationError.self) {
            try name(principal, "RULE:[2:$1/$2]", "DEFAULT")
        }
    }

    @Test(arguments: ["", "RULE:[x:$1]", "RULE:[1:$2]", "RULE:[1:$1](a", "RULE:[1:$1]s/a/b/X"])
    func `a malformed Kerberos rule is rejected`(rule: String) {
        #expect(throws: ConfigError.self) { try KerberosShortNamer([rule], defaultRealm: "") }
    }
}
