import Configuration
import Testing

/// `martlet migrate check` reports the settings for which `SettingTables.reasonForNoEffect` returns a reason. These
/// tests compare that list with the names that the server's sources mention.
@Suite("Settings without effect")
struct SettingUsageTests {
    /// The files that only define or validate settings.
    private static let declarations = [
        "/Configuration/Table/", "/BrokerSettings+Changes.swift", "/DynamicConfigScope.swift",
    ]
    private static let readers = [
        "Sources/Server/", "Sources/StateMachines/", "Sources/Formats/Configuration/",
        "Sources/Formats/Settings/Security/", "Sources/Tools/StorageTools/Format/",
        "Sources/Console/", "Sources/Operations/Diagnostics/", "Sources/Adapters/",
        "Sources/Mirror/MirrorRuntime/",
        "Sources/Executables/martlet/TieredStorageSetup.swift",
    ]
    /// The prefixes to which the sources append the rest of a name.
    private static let prefixes = [
        "sasl.login.", "sasl.oauthbearer.", "sasl.oauthbearer.jwks.endpoint.",
        "sasl.oauthbearer.client.credentials.client.",
    ]

    /// The string literals of the reading files, and the parts of literals around interpolations.
    private static let literals = Set(
        SourceTree.shared.sources.filter { file in
            readers.contains(where: file.path.hasPrefix)
                && !declarations.contains { file.path.contains($0) }
        }.flatMap { file in
            file.text.utf8.split { $0 == UInt8(ascii: "\"") || $0 == UInt8(ascii: ")") }
                .map { String(decoding: $0, as: UTF8.self) }
        })

    private func isRead(_ name: String) -> Bool {
        let literals = Self.literals
        if literals.contains(name) { return true }
        for prefix in Self.prefixes where name.hasPrefix(prefix) {
            if literals.contains(String(name.dropFirst(prefix.count))) { return true }
        }
        // The settings of internal topics, such as `offsets.topic` followed by `.num.partitions`.
        for dot in name.indices where name[dot] == "." {
            if literals.contains(String(name[..<dot])), literals.contains(String(name[dot...])) {
                return true
            }
        }
        if SettingTables.broker.contains(where: { $0.synonyms.contains(name) && isRead($0.name) }) {
            return true
        }
        if SettingTables.topic.contains(where: {
            $0.brokerName == name && literals.contains($0.name)
        }) {
            return true
        }
        return isReadForGroups(name)
    }

    /// Returns true if `name` is the default or a bound of a group setting that is read.
    private func isReadForGroups(_ name: String) -> Bool {
        var words = name.split(separator: ".")
        guard words.count > 3, words.removeFirst() == "group" else { return false }
        if words[1] == "min" || words[1] == "max" { words.remove(at: 1) }
        let groupSetting = words.joined(separator: ".")
        let isTiming = Self.literals.contains(words.dropFirst().joined(separator: "."))
        return SettingTables.group(groupSetting) != nil
            && (Self.literals.contains(groupSetting) || isTiming)
    }

    @Test func `every broker setting is either read or listed as having no effect`() {
        let unlisted = SettingTables.broker.map(\.name).filter {
            SettingTables.reasonForNoEffect($0) == nil && !isRead($0)
        }
        #expect(unlisted == [], "Implement them, or add them to SettingTables.withoutEffect.")
    }

    /// An unused accessor would make its setting look as if it were read.
    @Test func `every typed accessor of a setting is used`() throws {
        let sources = SourceTree.shared.sources
        let file = try #require(sources.first { $0.name == "NodeConfiguration+Typed.swift" })
        let accessors = file.lines.filter { $0.hasPrefix("    public var ") }.map {
            String($0.dropFirst("    public var ".count).prefix { $0 != ":" })
        }
        let users = sources.filter { user in
            user.path != file.path && Self.readers.contains(where: user.path.hasPrefix)
        }
        #expect(!accessors.isEmpty)
        #expect(
            accessors.filter { name in users.allSatisfy { $0.lines(with: name).isEmpty } } == [])
    }

    @Test func `no setting that is listed as having no effect is read`() {
        let read = SettingTables.broker.map(\.name).filter {
            SettingTables.reasonForNoEffect($0) != nil && isRead($0)
        }
        #expect(read == [], "Remove them from SettingTables.withoutEffect.")
    }
}
