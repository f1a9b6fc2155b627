import Testing

@testable import WebConsole

struct ConnectorSecretsTests {
    private let secrets = ConnectorSecrets(passwords: ["pin"])

    @Test(arguments: [
        ("pin", "1234", "[hidden]"), ("db.Password", "x", "[hidden]"),
        ("url", "jdbc:postgresql://db/shop?password=x", "[hidden]"),
        ("url", "Server=db;PWD=x", "[hidden]"), ("service.apiKey", "x", "[hidden]"),
        ("url", "https://ann:x@example/", "https://[hidden]@example/"),
        ("header.converter", "StringConverter", "StringConverter"), ("topics", "orders", "orders"),
    ])
    func `a connector secret is recognized by its declared type, its name or its value`(
        name: String, value: String, shown: String
    ) {
        #expect(secrets.maskedValue(name, value) == shown)
    }

    @Test func `the settings of an unknown connector plug-in are treated as secrets`() {
        let unknown = ConnectorSecrets.withUnknownTypes(of: ["pin": "1234", "topics": "orders"])
        #expect(
            [unknown.maskedValue("pin", "1234"), unknown.maskedValue("topics", "orders")] == [
                "[hidden]", "orders",
            ])
    }

    @Test func `connector secrets are masked in a Connect worker's error message`() {
        let config = ["pin": "1234", "token": "123456", "topics": "orders"]
        let message = secrets.maskingSecrets(in: "123456 and 1234 in orders", config: config)
        #expect(message == "[hidden] and [hidden] in orders")
    }
}
