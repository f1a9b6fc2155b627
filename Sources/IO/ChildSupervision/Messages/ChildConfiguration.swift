internal import Bytes
public import TextFormats

/// The configuration that a node sends to each of its child processes. It contains secrets, so it travels over the
/// channel and never in the arguments or the environment.
public struct ChildConfiguration: Hashable, Sendable {
    /// The node's settings, with all config provider variables resolved.
    public let properties: Properties
    /// The host name that the node has looked up for its listeners, if it needed a name.
    public let hostName: String?
    public let memoryBytesMax: Int
    /// The ports that the node has bound for the schema registry, in the order of `schema.registry.listeners`. The list
    /// is empty if the node serves no registry.
    public var registryPorts: [UInt16] = []

    public init(properties: Properties, hostName: String?, memoryBytesMax: Int) {
        (self.properties, self.hostName) = (properties, hostName)
        self.memoryBytesMax = memoryBytesMax
    }
}

extension ChildConfiguration: ChannelValue {
    init(from reader: inout ByteReader) throws {
        var properties = Properties()
        let (keys, values) = (try [String](from: &reader), try [String](from: &reader))
        for (key, value) in zip(keys, values) { properties[key] = value }
        self.init(
            properties: properties, hostName: try reader.read(String?.self),
            memoryBytesMax: try reader.read())
        registryPorts = try reader.read()
    }

    func write(to writer: inout ByteWriter) {
        let values = properties.keys.map { properties[$0] ?? "" }
        writer.write(properties.keys, values, hostName, memoryBytesMax, registryPorts)
    }
}

/// The service in the child process to which a connection belongs.
public struct ChildService: Hashable, Sendable {
    public static let console = ChildService(tag: 0)
    /// The maximum number of listeners of the schema registry.
    public static let registryListenersMax = 255

    /// The byte that accompanies a connection's descriptor.
    let tag: UInt8

    /// Returns the service of the schema registry's listener with this index.
    public static func registry(listener index: Int) -> ChildService {
        ChildService(tag: UInt8(index + 1))
    }

    /// The index of the schema registry's listener, or nil for the console.
    public var registryListener: Int? { tag == 0 ? nil : Int(tag) - 1 }
}
