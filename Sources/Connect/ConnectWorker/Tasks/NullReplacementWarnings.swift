internal import ConnectAPI
internal import ConnectCore

/// Warns when a Connect plug-in, such as a converter, has replaced NULL with a field's default value
/// (docs/design/connect.md). There is no warning if the user has enabled this replacement explicitly. Each plug-in
/// causes at most one warning.
final class NullReplacementWarnings {
    /// A plug-in that may replace NULL with a default value, and the texts for the warning about that plug-in.
    struct Source {
        /// The words that name the plug-in at the start of a sentence, such as "The value converter".
        fileprivate let subject: String
        /// The sentences that explain how to keep NULL, or nil if the user has chosen the replacement.
        fileprivate let remedy: String?

        /// - Parameters:
        ///   - prefix: The prefix of the plug-in's settings, such as `value.converter.`.
        ///   - settings: The plug-in's settings without the prefix.
        init(_ subject: String, _ plugin: Plugin, prefix: String, settings: JobSettings) {
            self.subject = subject
            guard let setting = Self.nullSetting(of: plugin.descriptor, settings: settings) else {
                remedy = "The plug-in has no setting that keeps NULL."
                return
            }
            remedy =
                settings[setting.name] != nil
                ? nil
                : "To keep NULL, set \(prefix)\(setting.name)=\(setting.keepsNull). "
                    + "The value \(!setting.keepsNull) hides this warning."
        }

        init(sink setup: ConnectorSetup) {
            self.init("The sink", setup.plugin, prefix: "", settings: setup.settings.values)
        }

        /// Returns the setting that controls the replacement in a plug-in. A plug-in that contains other converters
        /// has such a setting under the prefix of each converter, and the result is the setting that has an effect.
        private static func nullSetting(of descriptor: PluginDescriptor, settings: JobSettings)
            -> (name: String, keepsNull: Bool)?
        {
            let listed = descriptor.config.entries.map(\.name)
            if let own = nullSettings.first(where: { listed.contains($0.name) }) { return own }
            let listedSettings = settings.filter { listed.contains($0.key) }
            for name in descriptor.usage?.unlisted ?? [] {
                guard
                    let keepsNull = nullSettings.first(where: { name.hasSuffix($0.name) })?
                        .keepsNull
                else { continue }
                let changed = listedSettings.merging([name: String(keepsNull)]) { $1 }
                let ineffective = descriptor.warnings(about: changed, prefix: "", others: [])
                if !ineffective.contains(where: { $0.name == name }) { return (name, keepsNull) }
            }
            return nil
        }

        /// The settings that control the replacement, each with the value that keeps NULL.
        private static let nullSettings = [
            (name: "replace.null.with.default", keepsNull: false),
            (name: "ignore.default.for.nullables", keepsNull: true),
        ]
    }

    let recorder = NullReplacementRecorder()
    private let onWarning: (_ subject: String, _ warning: String) -> Void
    private var reportedSubjects: Set<String> = []

    init(onWarning: @escaping (_ subject: String, _ warning: String) -> Void) {
        self.onWarning = onWarning
    }

    convenience init(_ services: PluginServices) {
        self.init { subject, warning in
            services.log.warn("nullReplaced", ["warning": warning])
            services.setWarnings([warning], about: subject)
        }
    }

    /// Warns if `source` has replaced a NULL since the previous check. Call this method after each call to a plug-in.
    func warnIfNullWasReplaced(by source: Source) {
        guard let field = recorder.takeFieldName(), let remedy = source.remedy,
            reportedSubjects.insert(source.subject).inserted
        else { return }
        onWarning(
            source.subject,
            "\(source.subject) has replaced NULL in the field '\(field.prefix(100))' "
                + "with the field's default. \(remedy)"
        )
    }
}
