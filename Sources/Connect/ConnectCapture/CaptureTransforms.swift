public import ConnectAPI

/// Debezium's transforms.
public enum CaptureTransforms {
    public static let all: [Plugin] =
        [ExtractNewRecordState.plugin, EventRouter.plugin] + LogicalTableRouter.plugins
}
