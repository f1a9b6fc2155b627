internal import ConnectAPI

/// The settings, the worker's services and the warnings that all tables of a task share.
final class TaskServices {
    /// The number of warnings that a task's status shows. A further warning replaces the oldest.
    private static let warningsMax = 20

    let settings: SinkSettings
    let context: any OffsetStoringSinkTaskContext
    let session: CatalogSession
    /// The number of partitions of each topic that the task consumes.
    var partitionCounts: [String: Int] = [:]
    var assignment: Set<SinkPartition> = []
    private var warnings: [(event: String, subject: String, text: String)] = []

    init(settings: SinkSettings, context: any OffsetStoringSinkTaskContext) {
        (self.settings, self.context) = (settings, context)
        session = CatalogSession(settings: settings, context: context)
    }

    /// Passes a bad record to the dead-letter topic. Throws unless `errors.tolerance` permits that.
    func report(_ record: SinkRecord, _ error: ConnectError) throws(ConnectError) {
        if let reporter = context.errantRecordReporter {
            return try reporter.report(record, error: error)
        }
        throw ConnectError(
            .fatal,
            "The record at offset \(record.offset) of \(record.origin) cannot be written. \(error)",
            remedy:
                "To skip such records, set errors.tolerance=all and errors.deadletterqueue.topic.name."
        )
    }

    /// Sets the warning of one kind about a table or a partition, or removes the warning if `text` is nil.
    ///
    /// - Parameter event: The kind of the warning, which is its name in the log.
    func setWarning(_ event: String, about subject: some CustomStringConvertible, _ text: String?) {
        let index = warnings.firstIndex { $0.event == event && $0.subject == subject.description }
        guard text != index.map({ warnings[$0].text }) else { return }
        if let index { warnings.remove(at: index) }
        if let text {
            warnings = warnings.suffix(Self.warningsMax - 1) + [(event, subject.description, text)]
            context.log.warn(event, ["warning": text])
        }
        context.reportWarnings(warnings.map(\.text))
    }
}
