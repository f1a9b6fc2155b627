public import ConnectAPI

/// The built-in transforms and predicates.
public enum TransformPlugins {
    public static var all: [Plugin] {
        let groups = [
            Cast.plugins, ExtractField.plugins, Flatten.plugins, HeaderFrom.plugins,
            HoistField.plugins,
            InsertField.plugins, MaskField.plugins, ReplaceField.plugins, SetSchemaMetadata.plugins,
            TimestampConverter.plugins, ConditionFilter.plugins, Drop.plugins, ExtractTopic.plugins,
            [
                DropHeaders.plugin, Filter.plugin, InsertHeader.plugin, RegexRouter.plugin,
                TimestampRouter.plugin,
                ValueToKey.plugin, HasHeaderKey.plugin, RecordIsTombstone.plugin,
                TopicNameMatches.plugin, MessageTimestampRouter.plugin, TombstoneHandler.plugin,
            ],
        ]
        return Array(groups.joined())
    }
}
