/// A plug-in's descriptor and the factory that creates its instances. A module exports its plug-ins as `[Plugin]`.
public struct Plugin: Sendable {
    /// The role of a plug-in. The raw value is the `type` in the REST API.
    public enum Kind: String, Sendable, CaseIterable {
        /// A source connector, a sink connector, or a converter of keys and values.
        case source, sink, converter
        /// A converter of headers.
        case headerConverter = "header_converter"
        /// A transform, or a predicate that selects the records for a transform.
        case transformation, predicate
    }

    /// The means by which the worker creates instances of a plug-in.
    public enum Factory: Sendable {
        /// The type of a source connector.
        case source(any SourceConnector.Type)
        /// The type of a sink connector.
        case sink(any SinkConnector.Type)
        /// A function that creates a converter for keys or for values.
        case converter(@Sendable (Config, _ isKey: Bool) throws(ConnectError) -> any Converter)
        /// A function that creates a header converter.
        case headerConverter(@Sendable (Config) throws(ConnectError) -> any HeaderConverter)
        /// A function that creates a transform.
        case transformation(@Sendable (Config) throws(ConnectError) -> any Transformation)
        /// A function that creates a predicate.
        case predicate(@Sendable (Config) throws(ConnectError) -> any RecordPredicate)
    }

    /// The plug-in's names and settings.
    public let descriptor: PluginDescriptor
    /// The means by which the worker creates instances of the plug-in.
    public let factory: Factory

    /// Creates a plug-in of any kind.
    public init(_ descriptor: PluginDescriptor, _ factory: Factory) {
        self.descriptor = descriptor
        self.factory = factory
    }

    /// Returns the plug-in for a source connector.
    public static func source(_ type: any SourceConnector.Type) -> Plugin {
        Plugin(type.descriptor, .source(type))
    }

    /// Returns the plug-in for a sink connector.
    public static func sink(_ type: any SinkConnector.Type) -> Plugin {
        Plugin(type.descriptor, .sink(type))
    }

    /// The kind of plug-in that the factory creates.
    public var kind: Kind {
        switch factory {
        case .source: .source
        case .sink: .sink
        case .converter: .converter
        case .headerConverter: .headerConverter
        case .transformation: .transformation
        case .predicate: .predicate
        }
    }

    /// The accepted names other than the class name, such as `FileStreamSinkConnector` and `FileStreamSink`.
    var shortNames: [String] {
        let simple = String(descriptor.className.split(separator: ".").last ?? "")
        let suffix =
            switch kind {
            case .source, .sink: "Connector"
            case .converter: "Converter"
            case .headerConverter:
                simple.hasSuffix("HeaderConverter") ? "HeaderConverter" : "Converter"
            case .transformation: "Transformation"
            case .predicate: "Predicate"
            }
        let pruned =
            simple.hasSuffix(suffix) && simple != suffix
            ? [String(simple.dropLast(suffix.count))] : []
        return descriptor.aliases + [simple] + pruned
    }
}
