internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

/// A network observer that decodes ShareFetch and ShareAcknowledge traffic and records it in a `ShareBook`.
final class ShareTap {
    private struct Words {
        let key: PartitionKey
        let offsets: ClosedRange<Offset>
        let word: ShareBook.Word
    }

    private struct Question {
        let version: Int16
        let isFetch: Bool
        let words: [Words]
        let asked: ShareBook.Question
    }

    private struct QuestionKey: Hashable {
        let connection: UInt64
        let correlationID: Int32
    }

    private let book: ShareBook
    /// Returns the most recently observed leader of a partition.
    private let newestReign: (PartitionKey) -> ShareBook.Reign?
    private let now: () -> Instant
    var whenStateIsSent: (_ leader: BrokerID, _ coordinator: BrokerID) -> Void = { _, _ in }
    private var questions: [QuestionKey: Question] = [:]
    private var reigns: [PartitionKey: (reign: ShareBook.Reign, since: Instant)] = [:]

    init(
        _ book: ShareBook, now: @escaping () -> Instant,
        newestReign: @escaping (PartitionKey) -> ShareBook.Reign?
    ) {
        self.book = book
        self.now = now
        self.newestReign = newestReign
    }

    // MARK: Requests

    func requestHeard(_ frame: SharedBytes, by node: BrokerID, connection: UInt64) {
        guard frame.count > 8 else { return }
        let api = frame.integer(at: 0, as: Int16.self)
        if api == ApiKey.writeShareGroupState.rawValue { stateSent(frame, to: node) }
        guard api == ApiKey.shareFetch.rawValue || api == ApiKey.shareAcknowledge.rawValue else {
            return
        }
        for key in reigns.keys { look(at: key) }
        do throws(DecodeError) {
            var reader = ByteReader(frame)
            let header = try RequestHeader(request: &reader)
            let version = header.requestApiVersion
            let isFetch = api == ApiKey.shareFetch.rawValue
            let (member, epoch, words) =
                try isFetch
                ? Self.parts(of: ShareFetchRequest(from: &reader, version: version))
                : Self.parts(of: ShareAcknowledgeRequest(from: &reader, version: version))
            for one in words { book.said(one.word, of: one.offsets, one.key, by: member) }
            if epoch <= 0 { book.sessionEnded(of: member) }
            questions[QuestionKey(connection: connection, correlationID: header.correlationID)] =
                Question(
                    version: version, isFetch: isFetch, words: words,
                    asked: ShareBook.Question(
                        member: member, connection: connection, heardAt: now()))
        } catch {
            // Ignore a malformed request. The broker rejects it too.
        }
    }

    private func stateSent(_ frame: SharedBytes, to coordinator: BrokerID) {
        do throws(DecodeError) {
            var reader = ByteReader(frame)
            let header = try RequestHeader(request: &reader)
            let request = try WriteShareGroupStateRequest(
                from: &reader, version: header.requestApiVersion)
            guard let topic = request.topics.first, let part = topic.partitions.first else {
                return
            }
            let key = PartitionKey(TopicID(topic.topicID), part.partition)
            if let leader = newestReign(key)?.node { whenStateIsSent(leader, coordinator) }
        } catch {
            // Ignore a malformed request. The broker rejects it too.
        }
    }

    private static func parts(
        of request: ShareFetchRequest
    ) -> (member: Identifier, epoch: Int32, words: [Words]) {
        var all: [Words] = []
        for topic in request.topics {
            for part in topic.partitions {
                let key = PartitionKey(TopicID(topic.topicID), part.partitionIndex)
                for batch in part.acknowledgementBatches {
                    all += words(key, batch.firstOffset, batch.lastOffset, batch.acknowledgeTypes)
                }
            }
        }
        return (request.memberID ?? "", request.shareSessionEpoch, all)
    }

    private static func parts(
        of request: ShareAcknowledgeRequest
    ) -> (member: Identifier, epoch: Int32, words: [Words]) {
        var all: [Words] = []
        for topic in request.topics {
            for part in topic.partitions {
                let key = PartitionKey(TopicID(topic.topicID), part.partitionIndex)
                for batch in part.acknowledgementBatches {
                    all += words(key, batch.firstOffset, batch.lastOffset, batch.acknowledgeTypes)
                }
            }
        }
        return (request.memberID ?? "", request.shareSessionEpoch, all)
    }

    /// Expands an acknowledgement batch, which has either one type for all offsets or one type per offset.
    private static func words(
        _ key: PartitionKey, _ first: Int64, _ last: Int64, _ types: [Int8]
    ) -> [Words] {
        guard first <= last else { return [] }
        guard types.count > 1 else {
            return types.compactMap { ShareBook.Word(rawValue: $0) }.map {
                Words(key: key, offsets: Offset(first)...Offset(last), word: $0)
            }
        }
        return zip(first...last, types).compactMap { offset, type in
            ShareBook.Word(rawValue: type).map {
                Words(key: key, offsets: Offset(offset)...Offset(offset), word: $0)
            }
        }
    }

    // MARK: Responses

    func answerHeard(_ frame: SharedBytes, from node: BrokerID, connection: UInt64) {
        guard !questions.isEmpty, frame.count > 4 else { return }
        let key = QuestionKey(
            connection: connection, correlationID: frame.integer(at: 0, as: Int32.self))
        guard let question = questions.removeValue(forKey: key) else { return }
        do throws(DecodeError) {
            if question.isFetch {
                let answer = try decodeResponse(
                    ShareFetchResponse.self, version: question.version, from: frame
                ).message
                if answer.errorCode == .none { heard(answer, from: node, question) }
            } else {
                let answer = try decodeResponse(
                    ShareAcknowledgeResponse.self, version: question.version, from: frame
                ).message
                if answer.errorCode == .none { heard(answer, question) }
            }
        } catch {
            // Ignore a malformed response. The client rejects it too.
        }
    }

    private func heard(_ answer: ShareAcknowledgeResponse, _ question: Question) {
        for topic in answer.responses {
            for part in topic.partitions where part.errorCode == .none {
                counted(PartitionKey(TopicID(topic.topicID), part.partitionIndex), question)
            }
        }
    }

    private func heard(_ answer: ShareFetchResponse, from node: BrokerID, _ question: Question) {
        for topic in answer.responses {
            for part in topic.partitions {
                let key = PartitionKey(TopicID(topic.topicID), part.partitionIndex)
                if part.acknowledgeErrorCode == ErrorCode.none.rawValue { counted(key, question) }
                guard part.errorCode == .none else { continue }
                let reign = look(at: key)
                // Attribute the acquisition to this leader only if it already led when the request arrived.
                let isSure = reign.map {
                    $0.reign.node == node && $0.since <= question.asked.heardAt
                }
                for range in part.acquiredRecords where range.firstOffset <= range.lastOffset {
                    book.lent(
                        Offset(range.firstOffset)...Offset(range.lastOffset), of: key,
                        deliveries: range.deliveryCount, by: isSure == true ? reign?.reign : nil,
                        for: question.asked, now: now())
                }
            }
        }
    }

    private func counted(_ key: PartitionKey, _ question: Question) {
        for one in question.words where one.key == key {
            book.counted(one.word, of: one.offsets, key, now: now())
        }
    }

    func connectionEnded(_ connection: UInt64) { book.connectionEnded(connection) }

    /// Updates and returns the partition's leader and the time at which it was first observed.
    @discardableResult
    private func look(at key: PartitionKey) -> (reign: ShareBook.Reign, since: Instant)? {
        guard let newest = newestReign(key) else { return nil }
        if let known = reigns[key], known.reign == newest { return known }
        reigns[key] = (newest, now())
        return reigns[key]
    }
}
