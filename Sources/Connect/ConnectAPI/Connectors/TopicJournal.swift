/// A topic with one partition and unlimited retention, in which a connector keeps state that is too large for its
/// offsets. All methods block.
package protocol TopicJournal: AnyObject {
    /// Passes the text of each record to `receive`, from the oldest to the newest. A missing topic has no records.
    func read(_ receive: (String) throws -> Void) throws

    /// Appends records, and returns when Kafka has stored them. The first call creates the topic if it is missing.
    func append(_ texts: [String]) throws(ConnectError)
}

/// A context that can open journals. The contexts that the worker passes to connectors and to source tasks conform.
package protocol JournalContext: PluginContext {
    /// Opens a journal without contacting Kafka.
    ///
    /// The journal's clients use the settings of the connector's producer. `readerSettings` and `writerSettings`
    /// override these settings if the worker's `connector.client.config.override.policy` allows it. `serversSetting` is
    /// the name of the connector setting that lists the journal's brokers, for use in error messages.
    func openJournal(
        topic: String, readerSettings: [String: String], writerSettings: [String: String],
        serversSetting: String
    )
        throws(ConnectError) -> any TopicJournal
}
