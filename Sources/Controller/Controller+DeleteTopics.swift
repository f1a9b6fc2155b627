internal import Configuration
internal import InternalRecords
internal import Metadata
public import Model

/// A topic meant by name or by id.
public enum TopicSelector: Hashable, Sendable {
    case name(Identifier)
    case id(TopicID)
}

/// What became of one topic to be deleted; name and id as far as they are known.
public struct TopicDeletion: Sendable {
    public let name: Identifier?
    public let id: TopicID
    public let error: ControllerError?

    public init(name: Identifier?, id: TopicID, error: ControllerError?) {
        self.name = name
        self.id = id
        self.error = error
    }

    /// The same, if success is not known in time: what was refused stays refused with its reason.
    public func overtaken(by error: ControllerError) -> TopicDeletion {
        TopicDeletion(name: name, id: id, error: self.error ?? error)
    }
}

extension Controller {
    /// Deletes topics, each for itself.
    ///
    /// - Parameters:
    ///   - isAllowed: whether who asks may delete the topic of that name.
    ///   - isWithinQuota: whether who asks may delete so many partitions more (KIP-599).
    public func deleteTopics(
        _ topics: [TopicSelector], isAllowed: (Identifier) -> Bool = { _ in true },
        isWithinQuota: (Int) -> Bool = { _ in true }
    ) throws(ControllerError) -> ControllerResult<[TopicDeletion]> {
        guard broker.flag("delete.topic.enable") else {
            throw ControllerError(.topicDeletionDisabled, "Topic deletion is disabled.")
        }
        var draft = draft
        // One may be meant by its name and by its id.
        let meant = Occurrences(topics.compactMap { topic($0)?.id })
        var results: [TopicDeletion] = []
        for reference in topics {
            results.append(
                refusal(of: reference, isAllowed)
                    ?? delete(reference, meant, isWithinQuota, in: &draft))
        }
        return ControllerResult(draft.records, results)
    }

    private func topic(_ reference: TopicSelector) -> TopicImage? {
        switch reference {
        case .name(let name): image.topic(named: name)
        case .id(let id): image.topic(id)
        }
    }

    /// Who may not delete a topic does not learn what it is called, nor whether a name is taken.
    private func refusal(
        of reference: TopicSelector, _ isAllowed: (Identifier) -> Bool
    ) -> TopicDeletion? {
        let error = ControllerError(.topicAuthorizationFailed)
        switch reference {
        case .name(let name):
            return isAllowed(name) ? nil : TopicDeletion(name: name, id: .zero, error: error)
        case .id(let id):
            guard let found = image.topic(id), !isAllowed(found.name) else { return nil }
            return TopicDeletion(name: nil, id: id, error: error)
        }
    }

    private func delete(
        _ reference: TopicSelector, _ meant: Occurrences<TopicID>,
        _ isWithinQuota: (Int) -> Bool, in draft: inout Draft
    ) -> TopicDeletion {
        guard let found = topic(reference) else {
            switch reference {
            case .name(let name):
                return TopicDeletion(
                    name: name, id: .zero, error: ControllerError(.unknownTopicOrPartition))
            case .id(let id):
                return TopicDeletion(name: nil, id: id, error: ControllerError(.unknownTopicId))
            }
        }
        guard !meant.isRepeated(found.id) else {
            return TopicDeletion(
                name: found.name, id: found.id,
                error: ControllerError(.invalidRequest, "The topic is named more than once."))
        }
        guard isWithinQuota(found.partitionCount) else {
            return TopicDeletion(name: found.name, id: found.id, error: Self.quotaExceeded)
        }
        var record = RemoveTopicRecord()
        record.topicID = found.id.uuid
        draft.append(.removeTopic(record))
        return TopicDeletion(name: found.name, id: found.id, error: nil)
    }
}
