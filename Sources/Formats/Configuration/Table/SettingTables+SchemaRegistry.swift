extension SettingTables {
    /// The prefix under which `server.properties` holds the settings of the broker's schema registry.
    public static let schemaRegistryPrefix = "schema.registry."

    /// The broker settings for the schema registry.
    @_optimize(none) static var schemaRegistry: [Setting] {
        [
            .list(
                "schema.registry.listeners", "",
                "Martlet only. URLs at which the broker serves the schema registry, such as "
                    + "http://0.0.0.0:8081. An empty list disables it. The registry's other "
                    + "settings also take the prefix schema.registry.")
        ]
    }

    /// The topic settings for schema ID validation. They have the names that Confluent Server uses.
    @_optimize(none) static var schemaValidation: [Setting] {
        let strategies = SchemaValidation.SubjectNameStrategy.allCases.map(\.className)
        return ["key", "value"].flatMap { part -> [Setting] in
            [
                .boolean(
                    "confluent.\(part).schema.validation", false,
                    "Martlet only. Whether the broker rejects records whose \(part) does not have "
                        + "a registered schema ID."),
                .string(
                    "confluent.\(part).subject.name.strategy", strategies[0],
                    valid: .oneOf(strategies),
                    "Martlet only. The subjects under which the schema of a \(part) must be "
                        + "registered."),
            ]
        }
    }
}
