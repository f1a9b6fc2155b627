import Model
import Testing

@testable import Configuration

@Suite("LoginModule")
struct LoginModuleTests {
    @Test func `a JAAS entry is parsed into its module name and options`() throws {
        let module = try LoginModule(
            parsing: """
                org.apache.kafka.common.security.plain.PlainLoginModule  required
                  username="ann" password='with "quotes", = and ;' user_bob="a\\"b\\\\c"
                  tokenauth=true ;
                """)
        #expect(module.name == "PlainLoginModule")
        #expect(
            module.options == [
                "username": "ann", "password": "with \"quotes\", = and ;", "user_bob": "a\"b\\c",
                "tokenauth": "true",
            ])
        #expect(try LoginModule(parsing: "Scram required;").options.isEmpty)
    }

    @Test(arguments: [
        ("", LoginModule.ParseError.noModule), ("Plain", .noFlag), ("Plain user=x;", .noFlag),
        ("Plain required user", .noValue(option: "user")),
        ("Plain required user=;", .noValue(option: "user")),
        ("Plain required user=\"secret", .unterminatedString(option: "user")),
        ("Plain required user=\"secret\"", .noSemicolon),
        ("Plain required; Other required;", .secondModule),
    ])
    func `a malformed JAAS entry is rejected without revealing secrets`(
        _ text: String, _ wanted: LoginModule.ParseError
    ) {
        #expect(throws: wanted) { try LoginModule(parsing: text) }
        #expect(!wanted.description.contains("secret"))
    }
}
