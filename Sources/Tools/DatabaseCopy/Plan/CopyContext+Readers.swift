internal import ConnectAPI
internal import ConnectIceberg
internal import ConnectMySQL
internal import ConnectPostgres
internal import ConnectVerification
internal import IcebergCore

extension CopyContext {
    /// Connects to the database with the settings of the capture connector.
    func openTables() throws(ConnectError) -> any ConsistentTableReader {
        let settings = plan.captureSettings
        guard
            let plugin = (PostgresPlugins.all + MySQLPlugins.all).first(where: {
                $0.descriptor.className == settings["connector.class"]
            }), case .source(let type) = plugin.factory,
            let source = try type.init(
                config: plugin.descriptor.config.parse(settings), context: self)
                as? any VerifiableSource,
            let reader = try source.openCapturedTables() as? any ConsistentTableReader
        else { preconditionFailure("The plan names a connector that can read a snapshot.") }
        return reader
    }

    /// Returns the newest tag in the destination, or nil if there is none.
    func publishedCut() throws(ConnectError) -> PublishedCut? {
        try PublishedCut.read(sinkProperties: plan.sinkSettings, context: self)
    }
}

/// A verification runs without the copy's topics, so the readers take MySQL's table definitions from the catalog, and
/// the former names of hidden columns from the offset.
extension CopyContext: JournalContext {
    private final class EmptyJournal: TopicJournal {
        func read(_ receive: (String) throws -> Void) {}

        func append(_ texts: [String]) throws(ConnectError) {
            throw ConnectError(.failed, "The schema history cannot be written without a worker.")
        }
    }

    func openJournal(
        topic: String, readerSettings: [String: String], writerSettings: [String: String],
        serversSetting: String
    ) -> any TopicJournal { EmptyJournal() }
}
