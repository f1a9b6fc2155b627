public import Model

/// A member of a share group.
public struct ShareMember: Hashable, Sendable {
    public let group: Identifier
    public let id: Identifier

    public init(group: Identifier, id: Identifier) {
        self.group = group
        self.id = id
    }
}

/// Why a request does not count for a session.
public enum ShareSessionRefusal: Error, Equatable {
    /// There is no such session any more: the member begins another.
    case unknown
    /// A request was lost, or came twice.
    case wrongEpoch
    /// All sessions that the broker may have are taken.
    case tooMany
    /// The request that begins a session speaks of records that can only be another session's.
    case acknowledgesTooEarly

    public var code: ErrorCode {
        switch self {
        case .unknown: .shareSessionNotFound
        case .wrongEpoch: .invalidShareSessionEpoch
        case .tooMany: .shareSessionLimitReached
        case .acknowledgesTooEarly: .invalidRequest
        }
    }
}

/// The sessions in which members fetch from this broker (KIP-932): requests name only partitions that come or go.
///
/// A session ends with its connection, or by the member's word; what its member had is then free for others.
public struct ShareSessions: Sendable {
    /// The epoch of a request that begins a session.
    public static let firstEpoch: Int32 = 0
    /// That of one that ends it.
    public static let lastEpoch: Int32 = -1

    /// Partitions of a session that the broker has not heard of: they may be new, and come with the next metadata.
    static let expectedMax = 1000

    private struct Session {
        var epoch: Int32 = 1
        /// Requests that asked for records, but for the first.
        var turn = 0
        var partitions: [PartitionKey] = []
        var known: Set<PartitionKey> = []
        let connection: UInt64

        mutating func add(_ more: [PartitionKey], _ exists: (PartitionKey) -> Bool) {
            var room = 0
            if !more.allSatisfy(exists) {
                room = ShareSessions.expectedMax - partitions.count { !exists($0) }
            }
            for key in more where !known.contains(key) {
                if !exists(key) {
                    guard room > 0 else { continue }
                    room -= 1
                }
                known.insert(key)
                partitions.append(key)
            }
        }

        mutating func forget(_ some: [PartitionKey]) {
            let gone = Set(some).intersection(known)
            guard !gone.isEmpty else { return }
            known.subtract(gone)
            partitions.removeAll { gone.contains($0) }
        }
    }

    /// `group.share.max.share.sessions`.
    public var countMax: Int
    private var sessions: [ShareMember: Session] = [:]
    private var members: [UInt64: [ShareMember]] = [:]

    public init(countMax: Int) { self.countMax = countMax }

    public var count: Int { sessions.count }
    public var partitionCount: Int { sessions.values.reduce(0) { $0 + $1.partitions.count } }

    /// Begins a session, in place of one that the member may have.
    ///
    /// - Parameters:
    ///   - connection: with which it ends.
    ///   - exists: whether the broker has heard of a partition. Of others a session has no more than `expectedMax`.
    public mutating func begin(
        _ member: ShareMember, with partitions: [PartitionKey], on connection: UInt64,
        exists: (PartitionKey) -> Bool = { _ in true }
    ) throws(ShareSessionRefusal) -> [PartitionKey] {
        remove(member)
        guard sessions.count < countMax else { throw .tooMany }
        var session = Session(connection: connection)
        session.add(partitions, exists)
        sessions[member] = session
        members[connection, default: []].append(member)
        return session.partitions
    }

    /// The next request of a session. Answers all its partitions, another one first each time that it asks for records:
    /// the first may leave no room for the others.
    public mutating func advance(
        _ member: ShareMember, _ epoch: Int32, wantsRecords: Bool = true,
        adding more: [PartitionKey] = [], forgetting gone: [PartitionKey] = [],
        exists: (PartitionKey) -> Bool = { _ in true }
    ) throws(ShareSessionRefusal) -> [PartitionKey] {
        guard let known = sessions[member]?.epoch else { throw .unknown }
        guard known == epoch else { throw .wrongEpoch }
        sessions[member]?.epoch = epoch == .max ? 1 : epoch + 1
        sessions[member]?.add(more, exists)
        sessions[member]?.forget(gone)
        if wantsRecords { sessions[member]?.turn += 1 }
        let all = sessions[member]?.partitions ?? []
        guard all.count > 1, let turn = sessions[member]?.turn else { return all }
        let first = turn % all.count
        return Array(all[first...] + all[..<first])
    }

    public func has(_ member: ShareMember) -> Bool { sessions[member] != nil }

    /// The member goes. False if it had no session.
    public mutating func end(_ member: ShareMember) -> Bool { remove(member) }

    /// A connection is gone, and with it whose sessions it carried: those are answered.
    public mutating func connectionClosed(_ connection: UInt64) -> [ShareMember] {
        let gone = members[connection] ?? []
        for member in gone { remove(member) }
        return gone
    }

    @discardableResult
    private mutating func remove(_ member: ShareMember) -> Bool {
        guard let session = sessions.removeValue(forKey: member) else { return false }
        members[session.connection]?.removeAll { $0 == member }
        if members[session.connection]?.isEmpty == true { members[session.connection] = nil }
        return true
    }
}
