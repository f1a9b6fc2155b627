internal import Bytes
package import ConnectAPI
internal import ConnectorKit
internal import IcebergCatalog
package import IcebergCore
internal import TextFormats

/// The two files in which a sink publishes its newest tag.
struct CutFiles {
    private static let bytesMax = 64 << 20

    private let io: any FileIO
    private let stem: String

    /// Returns nil if the settings name no directory for the files.
    init?(settings: SinkSettings, connector: String, context: any PluginContext) {
        guard let directory = settings.cutsLocation else { return nil }
        io = settings.catalog.makeFileIO(context: context)
        let name = connector.hexEscaped(with: "~") { scalar, _ in
            scalar.isASCIILetterOrDigit || "-_.".unicodeScalars.contains(scalar)
        }
        stem = "\(directory)/martlet-\(name)"
    }

    /// Returns nil if no tag was published yet. Throws an error of the kind `data` if the file is malformed.
    func read() throws(ConnectError) -> PublishedCut? {
        guard let bytes = try io.readIfPresent(stem + ".json", bytesMax: Self.bytesMax) else {
            return nil
        }
        let malformed = ConnectError(
            .data, "The file \(stem).json does not describe a tag.",
            remedy: "Delete the file. The sink writes it again.")
        let json: JSONValue
        do { json = try JSONValue(parsing: bytes.utf8 ?? "") } catch { throw malformed }
        guard let cut = PublishedCut(json: json) else { throw malformed }
        return cut
    }

    func write(_ cut: PublishedCut, withViews: Bool) throws(ConnectError) {
        if withViews { try io.replace(stem + ".sql", with: SharedBytes(utf8: cut.duckDBViews)) }
        try io.replace(stem + ".json", with: SharedBytes(utf8: cut.json.text() + "\n"))
    }
}

extension PublishedCut {
    /// Returns the newest tag that a sink has published, or nil if it has published none.
    ///
    /// - Parameter sinkProperties: The sink connector's settings, including `name`.
    package static func read(sinkProperties: [String: String], context: any PluginContext)
        throws(ConnectError) -> PublishedCut?
    {
        let config = try IcebergSetting.definition.parse(sinkProperties)
        let settings: SinkSettings
        do { settings = try SinkSettings(config) } catch { throw ConnectError([error]) }
        let name = sinkProperties["name"] ?? context.connectorName
        return try CutFiles(settings: settings, connector: name, context: context)?.read()
    }
}
