public import ConnectAPI

/// The SQL source and SQL sink connector plug-ins.
public enum SQLPlugins {
    public static let all: [Plugin] = [
        .source(SQLSourceConnector.self), .sink(SQLSinkConnector.self),
        .sink(DebeziumSinkConnector.self),
    ]
}
