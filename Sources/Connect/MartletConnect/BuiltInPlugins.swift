public import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectDatagen
internal import ConnectElasticsearch
internal import ConnectFiles
internal import ConnectFormats
internal import ConnectHTTP
internal import ConnectIceberg
internal import ConnectMirror
internal import ConnectMySQL
internal import ConnectPostgres

/// The plug-ins that `martlet connect-standalone` and `martlet connect-distributed` offer.
public enum BuiltInPlugins {
    /// All built-in connectors, converters, transforms and predicates.
    public static let all: [Plugin] = Array(
        [
            ConverterPlugins.all, SchemaConverterPlugins.all,
            CloudEventsPlugins.all, TransformPlugins.all, FilePlugins.all,
            HTTPPlugins.all, MirrorPlugins.all, PostgresPlugins.all, MySQLPlugins.all,
            CaptureTransforms.all, SQLPlugins.all,
            DatagenPlugins.all, ElasticsearchPlugins.all, IcebergPlugins.all,
        ].joined())
}
