internal import ConnectAPI
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat

/// The driver of `CutSchedule` and `TagRounds`. It commits the tables at the cuts, tags them, and publishes the tags.
final class CutCommitter {
    /// The time for which one `put` creates tags, so that many idle tables do not delay the next commit.
    private static let taggingTimeMax = Duration.milliseconds(200)
    /// The same limit for a tag that a verification has requested. The capture task pauses until that tag is published.
    private static let requestedTaggingTimeMax = Duration.seconds(3)
    private static let readRetryDelay = Duration.seconds(5)

    private(set) var schedule = CutSchedule()
    private let services: TaskServices
    private let writer: TableWriter
    private let files: CutFiles?
    /// The rounds, or nil until the published file has been read.
    private var rounds: TagRounds?
    private var nextRead = Duration.zero

    private var context: any OffsetStoringSinkTaskContext { services.context }

    init(writer: TableWriter, services: TaskServices) {
        (self.writer, self.services) = (writer, services)
        files = CutFiles(
            settings: services.settings, connector: services.context.connectorName,
            context: services.context)
    }

    func leaveCuts() { schedule.leaveCuts(now: context.uptime) }

    /// Returns true if a table follows no cuts, or has exactly the records of the cuts that the task has reached.
    func isWhole(_ table: SinkTable) -> Bool {
        !services.followsCuts(table.progress)
            || writer.cutTable(table.name).map { schedule.reached?.isWhole($0) } == true
    }

    /// Performs the work that is due after the records of a `put`.
    func run() throws {
        guard let reader = services.cuts else { return }
        // The topics of a deleted capture connector stop following cuts.
        let released = writer.deferred.entries.keys.filter { name in
            writer.states.isFollowing(name)
                && writer.tables[name].map { services.followsCuts($0.progress) } == false
        }
        try writer.commitAtCut(released.sorted { $0.description < $1.description })
        if let progress = try reader.progress(),
            let plan = schedule.plan(
                at: progress, now: context.uptime, tables: { writer.cutTables })
        {
            do { try perform(plan, at: progress) } catch {
                leaveCuts()
                throw error
            }
            reader.advance()
        }
        try tagAndPublish()
    }

    private func perform(_ plan: CutSchedule.Plan, at progress: CutProgress) throws {
        try writer.commitAtCut(plan.commits)
        guard plan.isComplete else { return }
        try readPublishedFileOnce()
        guard rounds != nil else { return }
        if plan.isRequested {
            for table in writer.cutTables where !table.state.isStale {
                try writer.confiningErrors(to: table.identifier) {
                    _ = try writer.tables.load(table.identifier)
                }
            }
        }
        let unread = try progress.unassignedTopics.flatMap { topic -> [TableIdentifier?] in
            try services.settings.fixedTables(ofTopic: topic) ?? [nil]
        }
        rounds?.didCommit(
            progress.contents(of: writer.cutTables, unread: unread), isRequested: plan.isRequested,
            highestNumber: writer.tables.all.map(\.head.highestCutNumber).max() ?? 0,
            now: context.uptime)
        schedule.didComplete(progress)
    }

    private func readPublishedFileOnce() throws {
        guard let files, rounds == nil, context.uptime >= nextRead else { return }
        var published: PublishedCut?
        do { published = try files.read() } catch {
            try warn(error)
            nextRead = context.uptime + Self.readRetryDelay
            // The tables' tags show the highest number, so the next tag may replace a malformed file.
            guard error.kind == .data else { return }
        }
        // If the records determine the tables, the task does not know the idle tables of its earlier runs.
        if let published, services.sources == nil {
            for name in published.tables.map(\.identifier)
                + published.omitted.compactMap(\.identifier)
            {
                try writer.confiningErrors(to: name) { _ = try writer.tables.existingTable(name) }
            }
        }
        rounds = TagRounds(published: published)
    }

    // MARK: Tags

    private func tagAndPublish() throws(ConnectError) {
        let begin = context.uptime
        var deadline = begin + Self.taggingTimeMax
        while context.uptime < deadline, let step = rounds?.nextStep(now: context.uptime) {
            do throws(ConnectError) {
                switch step {
                case .tag(let table, let number, let isRequested):
                    if isRequested { deadline = begin + Self.requestedTaggingTimeMax }
                    let start = context.uptime
                    let outcome = try tag(table, number: number, isRequested: isRequested)
                    rounds?.didTag(outcome, duration: context.uptime - start, now: context.uptime)
                case .publish(let cut, let isNewNumber):
                    try files?.write(cut, withViews: isNewNumber)
                    rounds?.didPublish(cut)
                    services.setWarning("tagNotPublished", about: context.connectorName, nil)
                }
            } catch {
                try warn(error)
                rounds?.stepFailed(now: context.uptime)
            }
        }
    }

    /// Throws only an interruption or a retriable error.
    private func tag(_ tagged: PublishedCut.Table, number: Int64, isRequested: Bool)
        throws(ConnectError) -> TagRounds.Outcome
    {
        let (name, session) = (tagged.identifier, services.directSession)
        do {
            return try session.retryingConflicts(on: name) { () -> TagRounds.Outcome? in
                let table = try session.reload(name)
                if let ref = table.metadata.refs[CutTag.name(number)] {
                    return ref.snapshotID == tagged.snapshotID
                        ? .tagged : .numberTaken(highest: table.metadata.highestCutNumber)
                }
                let commit = table.metadata.commit(
                    tagging: tagged.snapshotID, number: number, isRequested: isRequested)
                return try session.send(commit, to: table).map { _ in .tagged }
            }
        } catch {
            let cause = ConnectError(error)
            guard !cause.isRetriable, cause.kind != .interrupted else { throw cause }
            context.log.warn("tableNotTagged", ["table": name, "cause": cause.description])
            return .failed("The table cannot be tagged. \(cause.message)")
        }
    }

    private func warn(_ error: ConnectError) throws(ConnectError) {
        guard error.kind != .interrupted else { throw error }
        services.setWarning(
            "tagNotPublished", about: context.connectorName,
            "The published tag is outdated, although the tables receive their commits. \(error)")
    }
}
