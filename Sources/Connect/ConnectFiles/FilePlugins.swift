public import ConnectAPI

/// The plug-ins of this module.
public enum FilePlugins {
    public static var all: [Plugin] {
        [
            .source(FileSourceConnector.self), .sink(FileSinkConnector.self),
            .sink(S3SinkConnector.self),
        ]
    }
}
