public import ConnectAPI

/// The file source, file sink and S3 sink connector plug-ins.
public enum FilePlugins {
    public static var all: [Plugin] {
        [
            .source(FileSourceConnector.self), .sink(FileSinkConnector.self),
            .sink(S3SinkConnector.self),
        ]
    }
}
