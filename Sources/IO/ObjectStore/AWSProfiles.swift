/// The profiles in AWS's shared config file and shared credentials file.
struct AWSProfiles {
    private var settings: [String: [String: String]] = [:]

    /// Parses the contents of both files. A setting in the credentials file overrides the config file.
    init(config: String, credentials: String) {
        // A section of the config file is `[default]` or `[profile NAME]`. Its other sections are not profiles.
        addProfiles(config) {
            $0.hasPrefix("profile ") ? $0.dropFirst(8).trimmed : $0 == "default" ? $0 : nil
        }
        addProfiles(credentials) { $0 }
    }

    /// Returns the settings of a profile, which are empty if the profile does not exist.
    subscript(name: String) -> [String: String] { settings[name] ?? [:] }

    private mutating func addProfiles(_ text: String, profileName: (_ section: String) -> String?) {
        var profile: String?
        for line in text.split(whereSeparator: \.isNewline).map(\.trimmed) {
            let pair = line.split(separator: "=", maxSplits: 1).map(\.trimmed)
            if line.hasPrefix("[") {
                profile = profileName(line.dropFirst().prefix { $0 != "]" }.trimmed)
            } else if let profile, pair.count == 2 {
                settings[profile, default: [:]][pair[0]] = pair[1]
            }
        }
    }
}

extension StringProtocol {
    var trimmed: String {
        String(drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    }
}
