internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase

/// The settings of Debezium's `ReselectColumnsPostProcessor`, which is the only supported entry of `post.processors`.
struct ReselectSettings {
    static let name = "post.processors"
    private static let className = "io.debezium.processors.reselect.ReselectColumnsPostProcessor"

    /// The columns, as `schema.table:column`, whose unchanged TOAST values are read from the table.
    let columns: NameFilter
    /// Whether the task fails if the values cannot be read.
    let isRequired: Bool

    /// Returns the names of the post-processor's settings, which are prefixed with its alias from `post.processors`.
    static func processorSettingNames(in properties: [String: String]) -> [String] {
        guard let alias = properties[name]?.trimmedAsInJava else { return [] }
        return [
            "type", "reselect.unavailable.values", "reselect.columns.include.list",
            "reselect.columns.exclude.list", "reselect.error.handling.mode",
        ].flatMap { ["\(name).\(alias).\($0)", "\(alias).\($0)"] }
    }

    /// Reads the settings of the processor `alias`. Returns nil if `reselect.unavailable.values` is false.
    init?(alias: String, properties: [String: String]) throws(InvalidValue) {
        // The prefix `post.processors.` is optional, because Debezium added it only in version 3.2.
        func processorSetting(_ name: String) -> String {
            (properties["\(Self.name).\(alias).\(name)"] ?? properties["\(alias).\(name)"] ?? "")
                .trimmedAsInJava
        }
        guard processorSetting("type") == Self.className else {
            throw InvalidValue(
                "The value may name only one processor, whose type is \(Self.className).")
        }
        guard processorSetting("reselect.unavailable.values").lowercased() != "false" else {
            return nil
        }
        columns = NameFilter(
            include: try NamePatterns(list: processorSetting("reselect.columns.include.list")),
            exclude: try NamePatterns(list: processorSetting("reselect.columns.exclude.list")))
        isRequired = processorSetting("reselect.error.handling.mode").lowercased() == "fail"
    }
}
