public import ConnectAPI

/// The Elasticsearch sink connector plug-in.
public enum ElasticsearchPlugins {
    public static var all: [Plugin] { [.sink(ElasticsearchSinkConnector.self)] }
}

/// The connector that writes records as documents to Elasticsearch or OpenSearch.
final class ElasticsearchSinkConnector: SinkConnector {
    static let descriptor = PluginDescriptor(
        className: "io.confluent.connect.elasticsearch.ElasticsearchSinkConnector",
        summary: "Writes records as documents to Elasticsearch or OpenSearch.",
        config: ElasticsearchSettings.definition, usage: ElasticsearchSettings.usage)

    private let config: Config

    init(config: Config, context: any ConnectorContext) { self.config = config }

    func validate() -> [ConfigProblem] {
        do { _ = try ElasticsearchClient.requestTemplate(config) } catch { return [error] }
        return ElasticsearchSettings.contradictorySettings(in: config)
    }

    func taskConfigs(maxTasks: Int) -> [[String: String]] {
        Array(repeating: config.properties, count: maxTasks)
    }

    /// Accepts any change of offsets, because the sink reads no offsets from the server.
    func alterOffsets(_ offsets: [SinkPartition: Int64?]) -> Bool { true }

    static func makeTask(config: Config, context: any SinkTaskContext) throws(ConnectError)
        -> any SinkTask
    {
        let problems = ElasticsearchSettings.contradictorySettings(in: config)
        guard problems.isEmpty else { throw ConnectError(problems) }
        return try ElasticsearchSinkTask(config, context: context)
    }
}
