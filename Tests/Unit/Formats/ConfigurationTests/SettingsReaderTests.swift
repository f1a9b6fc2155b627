import Settings
import Testing
import TextFormats

@Suite("Reading settings into the fields of a configuration type")
struct SettingsReaderTests {
    private struct Options: Equatable {
        var threadCount = 1
        var isEnabled = false
        var token = ""

        static let settings: [FieldSetting<Self>] = [
            .init(\.threadCount, .int("threads", in: 1...8)),
            .init(\.isEnabled, .boolean("enabled")),
            .init(\.token, .string("token").secret().require("It is too long.") { $0.count < 4 }),
        ]
    }

    private func read(_ values: [String: String]) throws(ConfigError) -> (Options, [String]) {
        var options = Options()
        let unknown = try SettingsReader(Properties(values), prefix: "app.")
            .update(&options, by: Options.settings)
        return (options, unknown)
    }

    @Test func `a reader stores the settings with its prefix and returns the unknown names`() throws
    {
        let (options, unknown) = try read(["app.enabled": " TRUE ", "app.x": "1", "threads": "5"])
        #expect(options == Options(isEnabled: true))
        #expect(unknown == ["x"])
    }

    @Test(arguments: [
        ("app.threads", "9", "9", "The value must be an integer from 1 to 8."),
        ("app.enabled", "yes", "yes", "The value must be true or false."),
        ("app.token", "hunter2", "[hidden]", "It is too long."),
    ])
    func `an error names the setting and the allowed values, and hides a secret`(
        name: String, value: String, shown: String, reason: String
    ) {
        let error = #expect(throws: ConfigError.self) { try read([name: value]) }
        #expect(error?.message == "Invalid value \(shown) for configuration \(name): \(reason)")
    }
}
