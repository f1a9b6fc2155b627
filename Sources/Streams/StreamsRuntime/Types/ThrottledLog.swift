internal import ClientRuntime
internal import Model
internal import Observability
internal import Ports
internal import StreamsCore

/// The stable names of the runtime's log events. docs/streams/operating.md lists them for users.
package enum LogEventName: String, Sendable {
    // The instance and its threads.
    case stateChanged, instanceFailed, threadFailed, threadRecovering, threadBlocked
    // The group.
    case tasksAssigned, memberFenced, groupRequestFailed, groupNotReady, groupWarning
    case topologyDescriptionFailed
    // Tasks.
    case taskWaiting, taskCloseFailed, restorationStalled, commitRetried, commitDelayed
    case recordDropped
    // Topics.
    case inputTopicsChanged, inputTopicIgnored, inputTopicRecreated, inputOffsetReset
    case changelogRecreated, topicsMissing, metadataRequestFailed, purgeFailed, consumerNotice
    // Local state.
    case stateInvalid, stateCloseFailed, stateCleanedUp, stateCleanupFailed
    case stateOrphaned, orphanCheckFailed
}

/// The objects to which a log event refers. Each value that is not nil becomes a field of the event.
struct LogFields {
    var thread: Int?
    var task: StreamTaskID?
    var store: String?
    var processor: String?
    var topic: String?
    var partition: Int32?
    var offset: Int64?
    var state: String?

    fileprivate var dictionary: [String: String] {
        let values: [String: String?] = [
            "thread": thread?.description,
            "task": task.map { $0.subtopology < 0 ? "global" : $0.description },
            "store": store, "processor": processor, "topic": topic,
            "partition": partition?.description, "offset": offset?.description, "state": state,
        ]
        return values.compactMapValues { $0 }
    }
}

extension LogFields {
    init(_ partition: TopicPartition, task: StreamTaskID? = nil) {
        self.init(task: task, topic: partition.topic.text, partition: partition.partition)
    }

    init(_ changelog: ChangelogProgress) {
        self.init(
            task: changelog.task, store: changelog.store, topic: changelog.topic,
            partition: changelog.partition, offset: changelog.offset)
    }

    init(task: StreamTaskID?, processor: String?, input: InputPosition?) {
        self.init(
            task: task, processor: processor, topic: input?.topic, partition: input?.partition,
            offset: input?.offset)
    }

    /// Takes the task, the processor and the input position from `error`, if it is a `StreamsError`.
    init(error: any Error, thread: Int? = nil) {
        let located = error as? StreamsError
        self.init(task: located?.taskID, processor: located?.processor, input: located?.input)
        self.thread = thread
    }
}

/// The log of an instance or of one of its threads. The log limits the rate of warnings that can repeat quickly.
final class ThrottledLog {
    private struct Subject: Hashable {
        let event: LogEventName
        let thread: Int?
        let processor: String?
    }

    private static let interval = Duration.seconds(10)

    private let applicationID: String
    private let thread: Int?
    private let output: InstanceSettings.Logger
    private let loop: any EventLoop
    private var subjects: [Subject: (next: Instant, omitted: Int)] = [:]

    /// Creates the log of a processing thread, or of the instance if `thread` is nil.
    init(_ settings: InstanceSettings, thread: Int? = nil, loop: any EventLoop) {
        applicationID = settings.applicationID
        self.thread = thread
        output = settings.log
        self.loop = loop
    }

    func write(
        _ level: KafkaLogEvent.Level, _ event: LogEventName, about fields: LogFields = LogFields(),
        _ message: String
    ) {
        output(makeEvent(level, event, fields, message))
    }

    func write(_ notice: ConsumerNotice) {
        let fields =
            switch notice {
            case .topicDeleted(let partition), .topicRecreated(let partition, _, _),
                .recordsLost(let partition, _, _):
                LogFields(partition)
            case .leftGroup: LogFields()
            }
        write(.warning, .consumerNotice, about: fields, notice.description)
    }

    /// Writes a warning at most once per interval for each event name, thread and processor.
    func warn(
        _ event: LogEventName, about fields: LogFields = LogFields(),
        _ message: @autoclosure () -> String
    ) {
        let subject = Subject(event: event, thread: fields.thread, processor: fields.processor)
        let entry = subjects[subject] ?? (.zero, 0)
        guard loop.now >= entry.next else {
            subjects[subject] = (entry.next, entry.omitted + 1)
            return
        }
        subjects[subject] = (loop.now + Self.interval, 0)
        var warning = makeEvent(.warning, event, fields, message())
        if entry.omitted > 0 {
            warning.message += " (\(entry.omitted) similar messages were omitted.)"
            warning.fields["omitted"] = entry.omitted.description
        }
        output(warning)
    }

    private func makeEvent(
        _ level: KafkaLogEvent.Level, _ event: LogEventName, _ fields: LogFields, _ message: String
    ) -> KafkaLogEvent {
        var values = fields.dictionary
        values["application"] = applicationID
        if let thread { values["thread"] = thread.description }
        let prefix = applicationID + (thread.map { " thread \($0)" } ?? "")
        return KafkaLogEvent(level, event.rawValue, "\(prefix): \(message)", fields: values)
    }
}
