import ClientSetup
import Configuration
import Testing
import TextFormats

@Suite("Config provider variables")
struct ConfigVariableResolverTests {
    private func value(
        _ text: String, _ provider: String, limit: String = ""
    ) throws -> String? {
        let properties = try Properties(
            parsing: """
                config.providers=p
                config.providers.p.class=org.apache.kafka.common.config.provider.\(provider)
                \(limit)
                a=\(text)
                """)
        let environment = ["KAFKA_A": "one", "SECRET": "two"]
        return try ConfigVariableResolver.resolve(properties, environment: environment)["a"]
    }

    @Test func `EnvVarConfigProvider resolves only variables that match its allowlist`() throws {
        let limit = "config.providers.p.param.allowlist.pattern=KAFKA_.*"
        #expect(try value("${p:KAFKA_A}", "EnvVarConfigProvider") == "one")
        #expect(try value("${p:SECRET}", "EnvVarConfigProvider") == "two")
        #expect(try value("${p:KAFKA_A}", "EnvVarConfigProvider", limit: limit) == "one")
        for text in ["${p:SECRET}", "${p:MY_KAFKA_A}", "${p:KAFKA_B}", "${p:/x:KAFKA_A}"] {
            #expect(throws: ConfigError.self) {
                try value(text, "EnvVarConfigProvider", limit: limit)
            }
        }
    }

    @Test(arguments: ["KAFKA_", "^KAFKA_", "AFKA_A", "KAFKA|_A"])
    func `an allowlist pattern that matches only a part of a variable's name does not allow it`(
        pattern: String
    ) {
        let limit = "config.providers.p.param.allowlist.pattern=\(pattern)"
        #expect(throws: ConfigError.self) {
            try value("${p:KAFKA_A}", "EnvVarConfigProvider", limit: limit)
        }
    }

    /// The test reads `/proc/sys/kernel/ostype`, which contains the kernel's name.
    @Test func `DirectoryConfigProvider reads a file only under its allowed paths`() throws {
        let text = "${p:/proc/sys/kernel:ostype}"
        let limit = "config.providers.p.param.allowed.paths="
        #expect(try value(text, "DirectoryConfigProvider") == "Linux\n")
        #expect(try value(text, "DirectoryConfigProvider", limit: limit + "/a, /proc/sys") != nil)
        for (text, paths) in [
            (text, "/proc/sy"), (text, "/etc"), ("${p:/etc/../proc/sys/kernel:ostype}", "/etc"),
            ("${p:/proc/sys/kernel:../kernel/ostype}", "/proc"),
            ("${p:/proc/sys/kernel:nothing}", "/proc"),
        ] {
            #expect(throws: ConfigError.self) {
                try value(text, "DirectoryConfigProvider", limit: limit + paths)
            }
        }
    }
}
