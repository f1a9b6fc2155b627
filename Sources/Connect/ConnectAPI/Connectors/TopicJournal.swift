/// A topic with one partition and unlimited retention, in which a connector keeps state that is too large for its
/// offsets. All methods block.
package protocol TopicJournal: AnyObject {
    /// Passes the text of each record to `receive`, from the oldest to the newest. A missing topic has no records.
    func read(_ receive: (String) throws -> Void) throws

    /// Appends records, and returns when Kafka has stored them. The first call creates the topic if it is missing.
    func append(_ texts: [String]) throws(ConnectError)
}

/// A context that can open journals. The worker's contexts of connectors and of source tasks have this ability.
package protocol JournalContext: PluginContext {
    /// Opens a journal without contacting Kafka.
    ///
    /// The journal's clients connect as the connector's producer does. `readerSettings` and `writerSettings` replace
    /// settings of that producer, as far as the worker's `connector.client.config.override.policy` allows.
    /// `serversSetting` is the name of the connector's setting for the journal's brokers, which errors mention.
    func openJournal(
        topic: String, readerSettings: [String: String], writerSettings: [String: String],
        serversSetting: String
    )
        throws(ConnectError) -> any TopicJournal
}
