internal import ClientSetup
internal import Configuration
internal import ConnectAPI
package import ConnectCore
package import TextFormats

/// The settings of a connector or a task, with the variables of config providers replaced (KIP-297).
struct ResolvedSettings: Sendable {
    /// Secrets shorter than this are not masked in text, because they would match unrelated words.
    private static let maskedLengthMin = 4

    let raw: JobSettings
    let values: JobSettings
    /// The value of each variable, which may be only a part of a setting.
    private let provided: [String]

    /// Resolves `raw` with the providers that `worker` defines. Blocks on disk I/O.
    init(_ raw: JobSettings, worker: JobSettings) throws(ConnectError) {
        self.raw = raw
        let isProviderSetting: (String) -> Bool = { $0.hasPrefix("config.providers") }
        let variables = raw.filter { !isProviderSetting($0.key) && $0.value.contains("${") }
        var providers = worker.filter { isProviderSetting($0.key) }
        // Generated worker files list providers that only exist in Java. Such a provider fails only when it is used.
        providers["config.providers"] = providers["config.providers"]?.split(separator: ",")
            .filter { name in
                variables.values.contains { $0.contains("${\(name.trimmedAsInJava):") }
            }
            .joined(separator: ",")
        func resolve(_ settings: JobSettings) throws(ConnectError) -> JobSettings {
            do {
                let input = Properties(settings.merging(providers) { $1 })
                return JobSettings(try ConfigVariableResolver.resolve(input)).filter {
                    settings[$0.key] != nil
                }
            } catch {
                throw ConnectError(.failed, error.description)
            }
        }
        values = raw.merging(try resolve(variables)) { $1 }
        let single = JobSettings(variables.values.flatMap(Self.variables).map { ($0, $0) }) { $1 }
        provided = try resolve(single).filter { $0.key != $0.value }.map(\.value)
    }

    /// Returns the variables in a text, each with its `${` and `}`.
    private static func variables(in text: String) -> [String] {
        text.split(separator: "}", omittingEmptySubsequences: false).dropLast().compactMap { part in
            part.firstRange(of: "${").map { part[$0.lowerBound...] + "}" }
        }
    }

    /// Returns the values that messages must not contain, longest first: secret settings, and all provided values.
    func secrets(_ definition: ConfigDefinition) -> [String] {
        let whole = values.filter { definition.isSecret($0.key) || raw[$0.key] != $0.value }.values
        // Settings are trimmed before they are used, and a provided file usually ends with a line break.
        return Set((whole + provided).map(\.trimmedAsInJava)).filter {
            $0.utf8.count >= Self.maskedLengthMin
        }
        .sorted { ($0.utf8.count, $0) > ($1.utf8.count, $1) }
    }

    /// Puts the variables back into a task's settings, so that the config topic contains no provided value.
    func restoringVariables(in task: JobSettings) -> JobSettings {
        let provided = values.filter { raw[$0.key] != $0.value }.sorted { $0.key < $1.key }
        var restored = task
        for (name, value) in task {
            let source = values[name] == value ? name : provided.first { $0.value == value }?.key
            restored[name] = source.flatMap { raw[$0] } ?? value
        }
        return restored
    }
}

extension String {
    func masking(_ secrets: [String]) -> String {
        secrets.reduce(self) { $0.replacing($1, with: Password.mask) }
    }
}

extension JobSettings {
    /// The limit on `encodedSize`. It leaves space for a task's additional settings in a record of the config topic.
    static var encodedSizeMax: Int { 1_000_000 }

    /// The size in bytes of the settings as JSON.
    var encodedSize: Int { JSONValue(settings: self).text().utf8.count }

    init(_ properties: Properties) {
        self.init(properties.keys.compactMap { name in properties[name].map { (name, $0) } }) { $1 }
    }

    /// Returns the settings whose names start with `prefix`, with the prefix removed.
    package func withPrefix(_ prefix: String) -> JobSettings {
        JobSettings(
            compactMap { name, value in name.removing(prefix: prefix).map { (String($0), value) } }
        ) { $1 }
    }
}

extension Properties {
    package init(_ settings: JobSettings) {
        self.init()
        for (name, value) in settings.sorted(by: { $0.key < $1.key }) { self[name] = value }
    }
}
