private import Synchronization

/// Detects that a plug-in has replaced NULL in an optional field with the field's default value
/// (docs/design/connect.md). Kafka's converters and transforms make this replacement by default.
///
/// The worker installs one recorder on the thread of each task. Each time a plug-in has processed a record, the worker
/// queries the recorder to check whether a field was affected.
package final class NullReplacementRecorder: Sendable {
    @TaskLocal private static var current: NullReplacementRecorder?

    /// True if `fieldName` is set. Checking this flag avoids taking the lock for records without a replacement.
    private let hasFieldName = Atomic(false)
    private let fieldName = Mutex<String?>(nil)

    package init() {}

    /// Runs `body`, and records the replacements that plug-ins make on the calling thread during that time.
    package func record<Failure: Error>(during body: () throws(Failure) -> Void) throws(Failure) {
        try Self.$current.withValue(self) { Result(catching: body) }.get()
    }

    /// Returns the name of the latest field whose NULL was replaced since the previous call, or nil.
    package func takeFieldName() -> String? {
        guard hasFieldName.load(ordering: .relaxed) else { return nil }
        hasFieldName.store(false, ordering: .relaxed)
        return fieldName.withLock { $0.take() }
    }

    /// Records that the caller uses the default of a field instead of NULL. The call has no effect if the field is
    /// required or has no default, because no information is lost in these cases.
    package static func recordReplacement(in field: Field, of parent: Schema) {
        guard field.schema.isOptional, !field.schema.defaultValue.isNull else { return }
        // Ignore the field `source.snapshot` of a change event, because its default has the same meaning as NULL.
        if field.name == "snapshot", parent.field("connector") != nil { return }
        recordReplacement(inFieldNamed: field.name)
    }

    /// Records that the caller uses the default of an optional field instead of NULL.
    package static func recordReplacement(inFieldNamed name: String) {
        guard let current else { return }
        current.fieldName.withLock { $0 = name }
        current.hasFieldName.store(true, ordering: .relaxed)
    }
}
