internal import ConnectAPI
internal import IcebergFormat
internal import Ports
internal import TextFormats

/// A client of Iceberg's REST catalog API. It requests the server's configuration before its first other request.
final class RESTCatalog: Catalog {
    private let uri: String
    private let configured: CatalogProperties
    private let context: any PluginContext
    private let stores: FileStores
    private let client: RESTClient
    private var knownPaths: RESTPaths?

    init(uri: String, properties: CatalogProperties, context: any PluginContext) {
        self.uri = uri
        self.context = context
        configured = properties
        stores = FileStores(context: context)
        client = RESTClient(uri: uri, properties: properties, environment: stores.environment)
    }

    func identity(of identifier: TableIdentifier) -> String {
        [uri, configured["warehouse"], configured["prefix"], identifier.description]
            .compactMap(\.self).joined(separator: " ")
    }

    func loadTable(_ identifier: TableIdentifier) throws(ConnectError) -> LoadedTable? {
        let response = try client.send(paths().table(identifier) + "?snapshots=all")
            .rejectingForeignNotFound()
        return response.status == 404 ? nil : try table(identifier, in: response)
    }

    func createTable(_ identifier: TableIdentifier, as definition: TableDefinition)
        throws(ConnectError) -> LoadedTable
    {
        let url = try paths().tables(beside: identifier)
        try createNamespace(identifier.namespace)
        var definition = definition
        definition.identifier = identifier
        var response = try client.send(url, body: definition.createRequestJSON)
        // Most catalogs choose the location, and some forbid one. Others, such as Glue, require one.
        if response.status == 400, definition.location == nil,
            let warehouse = client.properties["warehouse"]?.withoutTrailingSlashes,
            ["s3://", "s3a://", "s3n://", "file:/"].contains(where: warehouse.hasPrefix)
        {
            definition.location = ([warehouse] + identifier.namespace + [identifier.name])
                .joined(separator: "/")
            response = try client.send(url, body: definition.createRequestJSON)
        }
        guard response.status == 409 else { return try table(identifier, in: response) }
        guard let table = try loadTable(identifier) else { throw response.error }
        return table
    }

    func commit(_ commit: TableCommit, to table: LoadedTable) throws(ConnectError) -> CommitResult {
        do throws(ConnectError) {
            let response = try client.send(
                paths().table(table.identifier), body: commit.json(for: table.identifier)
            ).rejectingForeignNotFound()
            if try isConflict(response, base: table) { return .conflict(response.error.message) }
            let body = try response.json()
            return .committed(
                LoadedTable(
                    identifier: table.identifier, metadata: try response.metadata(in: body),
                    metadataLocation: body["metadata-location"]?.string, io: table.io))
        } catch {
            guard error.isRetriable else { throw error }
            return .notConfirmed(cause: error, isConflict: false)
        }
    }

    /// Returns true if a commit was rejected because the table has changed.
    ///
    /// The change may be the commit itself, because libcurl repeats a request if a reused connection closes without a
    /// response. Some catalogs return 400 for a snapshot that exists or whose sequence number is taken, so the table
    /// decides whether that status is permanent.
    private func isConflict(_ response: RESTResponse, base: LoadedTable) throws(ConnectError)
        -> Bool
    {
        guard [400, 404, 422].contains(response.status) else { return response.status == 409 }
        guard let current = try loadTable(base.identifier)?.metadata else { return true }
        return current.uuid != base.metadata.uuid || current.refs != base.metadata.refs
            || current.lastSequenceNumber != base.metadata.lastSequenceNumber
            || current.currentSchema.id != base.metadata.currentSchema.id
            || current.formatVersion != base.metadata.formatVersion
            || current.snapshots.count != base.metadata.snapshots.count
    }

    private func paths() throws(ConnectError) -> RESTPaths {
        if let knownPaths { return knownPaths }
        let config = try client.send(RESTPaths.config(uri: uri, warehouse: configured["warehouse"]))
            .json()
        let properties = configured.applying(serverConfig: config)
        let paths = try RESTPaths(uri: uri, properties: properties)
        (client.properties, knownPaths) = (properties, paths)
        return paths
    }

    /// Creates each level of a namespace. A client may be allowed to create tables but not namespaces, so only an
    /// outage is an error here. If the namespace is still missing, the creation of the table fails.
    private func createNamespace(_ levels: [String]) throws(ConnectError) {
        for last in levels.indices {
            let body: JSONValue = [
                "namespace": Array(levels[...last]), "properties": JSONValue.object([]),
            ]
            let response = try client.send(paths().namespaces, body: body)
            if response.http.isSuccess || response.status == 409 { continue }
            if response.error.isRetriable { throw response.error }
            context.log.warn("namespaceNotCreated", ["cause": response.error])
        }
    }

    private func table(_ identifier: TableIdentifier, in response: RESTResponse)
        throws(ConnectError) -> LoadedTable
    {
        let body = try response.json()
        return LoadedTable(
            identifier: identifier, metadata: try response.metadata(in: body),
            metadataLocation: body["metadata-location"]?.string,
            io: fileIO(of: identifier, loadResult: body))
    }

    /// Returns a `FileIO` that renews vended credentials by loading the table, which every catalog supports.
    private func fileIO(of identifier: TableIdentifier, loadResult: JSONValue) -> any FileIO {
        var access = TableAccess(loadResult: loadResult, nowMillis: context.currentTimeMillis)
        var loadTime = context.uptime
        return ResolvingFileIO(stores: stores) { [self] location throws(ConnectError) in
            if let delay = access.renewalDelay, context.uptime - loadTime >= delay {
                let body = try client.send(paths().table(identifier) + "?snapshots=refs")
                    .rejectingForeignNotFound().json()
                access = TableAccess(loadResult: body, nowMillis: context.currentTimeMillis)
                loadTime = context.uptime
            }
            return access.properties(for: location, over: client.properties)
        }
    }
}

extension CatalogProperties {
    /// Returns the server's defaults, then these properties, then the server's overrides, in rising precedence.
    func applying(serverConfig: JSONValue) -> CatalogProperties {
        CatalogProperties(values: serverConfig.properties("defaults")).overridden(by: values)
            .overridden(by: serverConfig.properties("overrides"))
    }
}
