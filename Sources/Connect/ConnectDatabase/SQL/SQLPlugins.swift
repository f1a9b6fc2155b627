public import ConnectAPI

/// The plug-ins of this module.
public enum SQLPlugins {
    public static let all: [Plugin] = [
        .source(SQLSourceConnector.self), .sink(SQLSinkConnector.self),
        .sink(DebeziumSinkConnector.self),
    ]
}
