/// A plug-in's descriptor and the factory that creates its instances. A module exports its plug-ins as `[Plugin]`.
public struct Plugin: Sendable {
    /// The role of a plug-in. The raw value is the `type` in the REST API.
    public enum Kind: String, Sendable, CaseIterable {
        case source, sink, converter
        case headerConverter = "header_converter"
        case transformation, predicate
    }

    public enum Factory: Sendable {
        case source(any SourceConnector.Type)
        case sink(any SinkConnector.Type)
        case converter(@Sendable (Config, _ isKey: Bool) throws(ConnectError) -> any Converter)
        case headerConverter(@Sendable (Config) throws(ConnectError) -> any HeaderConverter)
        case transformation(@Sendable (Config) throws(ConnectError) -> any Transformation)
        case predicate(@Sendable (Config) throws(ConnectError) -> any RecordPredicate)
    }

    public let descriptor: PluginDescriptor
    public let factory: Factory

    public init(_ descriptor: PluginDescriptor, _ factory: Factory) {
        self.descriptor = descriptor
        self.factory = factory
    }

    public static func source(_ type: any SourceConnector.Type) -> Plugin {
        Plugin(type.descriptor, .source(type))
    }

    public static func sink(_ type: any SinkConnector.Type) -> Plugin {
        Plugin(type.descriptor, .sink(type))
    }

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
