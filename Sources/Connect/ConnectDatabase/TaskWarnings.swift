package import ConnectAPI

/// The warnings of a task. Each warning is logged once, and the task's status shows the latest warning of each kind.
package final class TaskWarnings {
    private struct WarningGroup {
        let event: String
        let listsSubjects: Bool
        var entries: [(subject: String, text: String)] = []

        /// The latest warning and the number of earlier warnings, for the task's status. It is nil without warnings.
        var summary: String? {
            let others = entries.count - 1
            let subjects = listsSubjects ? entries.dropLast().map(\.subject) : []
            let list = subjects.isEmpty ? "" : ", about " + subjects.joined(separator: ", ")
            let suffix = others > 0 ? " The log has \(others) more under \(event)\(list)." : ""
            return entries.last.map { $0.text + suffix }
        }
    }

    /// The maximum number of stored warnings of one kind. At the limit, a new warning replaces the oldest warning.
    private static let subjectsMax = 1_000

    package let log: PluginLog
    /// The number of calls of `removeAll`. A caller that sets a warning only once uses this count to detect that it
    /// must set the warning again.
    package private(set) var removalCount = 0
    /// A function that is called whenever the task sets a warning, even if the same warning is already set. The
    /// function receives the kind of the warning and its subject, such as a table name.
    package var onWarning: ((_ event: String, _ subject: String) -> Void)?
    /// A function that is called whenever a change event has null or a substitute instead of a column's real value. The
    /// function is called even if the settings suppress the warning. `cause` returns an explanation for the user,
    /// written in complete sentences.
    package var onLostValue: ((_ table: String, _ cause: () -> String) -> Void)?
    /// A function that stops the capture of a table whose next event would be wrong. It is nil outside a capture task.
    package var onTableFailure: ((_ table: String, _ reason: String) -> Void)?
    private let report: ([String]) -> Void
    private var kinds: [WarningGroup] = []

    package init(log: PluginLog, report: @escaping ([String]) -> Void) {
        self.log = log
        self.report = report
    }

    package convenience init(_ context: any TaskContext) {
        self.init(log: context.log, report: context.reportWarnings)
    }

    /// Sets the warning about a subject, such as a table, or removes it if `text` is nil.
    ///
    /// - Parameter event: the kind of the warning, which is its name in the log.
    /// - Parameter text: complete sentences that state the subject, the problem and the remedy.
    /// - Parameter listsSubjects: whether the task's status also names the subjects of the kind's earlier warnings.
    package func set(
        _ event: String, about subject: String = "", _ text: String?, listsSubjects: Bool = false
    ) {
        if text != nil { onWarning?(event, subject) }
        let kind = kinds.firstIndex { $0.event == event } ?? kinds.count
        if kind == kinds.count {
            kinds.append(WarningGroup(event: event, listsSubjects: listsSubjects))
        }
        let index = kinds[kind].entries.firstIndex { $0.subject == subject }
        guard text != index.map({ kinds[kind].entries[$0].text }) else { return }
        if let index { kinds[kind].entries.remove(at: index) }
        if let text {
            if kinds[kind].entries.count == Self.subjectsMax { kinds[kind].entries.removeFirst() }
            kinds[kind].entries.append((subject, text))
            log.warn(event, ["warning": text])
        }
        report(texts)
    }

    /// Returns the text of a warning that has one of the given kinds and a matching subject, or nil if there is none.
    package func firstText(of events: [String], about isSubject: (String) -> Bool) -> String? {
        kinds.filter { events.contains($0.event) }.flatMap(\.entries)
            .first { isSubject($0.subject) }?.text
    }

    /// Removes all warnings of the given kinds.
    package func removeAll(of events: [String]) {
        kinds.removeAll { events.contains($0.event) }
        removalCount += 1
        report(texts)
    }

    /// Returns the task status's text for the warnings that were logged as `event`, or nil if there are none.
    package func summary(of event: String) -> String? {
        kinds.first { $0.event == event }?.summary
    }

    package var texts: [String] { kinds.compactMap(\.summary) }
}
