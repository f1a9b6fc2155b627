import Testing
import TextFormats

@testable import Configuration

@Suite("ConfigProvider")
struct ConfigProviderTests {
    private static let head = """
        config.providers=env, file
        config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
        config.providers.env.param.allowlist.pattern=^KAFKA_
        config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider

        """

    /// Substitutes each variable in `value` with a description of its provider, allowlist, path and key.
    private func filled(_ value: String) throws -> String? {
        let properties = try Properties(parsing: Self.head + "a=" + value)
        return try properties.resolvingVariables { provider, path, key in
            "<\(provider.providerType) \(provider.limit ?? "-") \(path) \(key)>"
        }["a"]
    }

    @Test func `a config variable is resolved by the config provider given in its prefix`() throws {
        #expect(try filled("${env:KAFKA_X}") == "<environment ^KAFKA_  KAFKA_X>")
        #expect(try filled("${file:/etc/s:key}") == "<file - /etc/s key>")
        #expect(try filled("${file:/etc/s:a:b}") == "<file - /etc/s a:b>")
        #expect(
            try filled("x${env:A}:${env:B}y")
                == "x<environment ^KAFKA_  A>:<environment ^KAFKA_  B>y")
    }

    @Test(arguments: ["${other:x}", "${env}", "${}", "$env:x", "${env:x", "}", "", "$${"])
    func `a malformed variable or one with an unknown provider is left unchanged`(value: String)
        throws
    {
        #expect(try filled(value) == value)
    }

    @Test func `variables are not substituted if no config providers are configured`() throws {
        let properties = try Properties(parsing: "a=${env:X}")
        #expect(try properties.resolvingVariables { _, _, _ in "x" } == properties)
    }

    @Test func `a config variable without a value is an error`() throws {
        let properties = try Properties(parsing: Self.head + "a=${env:X}")
        #expect(throws: ConfigError.self) { try properties.resolvingVariables { _, _, _ in nil } }
    }

    @Test func `config variable substitution is not recursive`() throws {
        let properties = try Properties(parsing: Self.head + "a=${env:X}")
        #expect(try properties.resolvingVariables { _, _, _ in "${env:X}" }["a"] == "${env:X}")
    }

    @Test func `a config provider with a missing or unknown class is rejected`() throws {
        for line in ["", "config.providers.x.class=com.example.Vault"] {
            let properties = try Properties(parsing: "config.providers=x\n" + line)
            #expect(throws: ConfigError.self) {
                try properties.resolvingVariables { _, _, _ in "" }
            }
        }
    }
}
