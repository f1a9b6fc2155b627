public import Model

/// The group ID and member ID that identify a share group member.
public struct ShareSessionKey: Hashable, Sendable {
    public let group: Identifier
    public let id: Identifier

    public init(group: Identifier, id: Identifier) {
        self.group = group
        self.id = id
    }
}

/// The reason why a request's share session is rejected.
public enum ShareSessionError: Error, Equatable {
    /// The session does not exist. The member must open a new one.
    case unknown
    /// The session epoch is not the expected one, because a request was lost or duplicated.
    case invalidEpoch
    /// The broker has reached its limit of share sessions.
    case limitReached
    /// The request that opens a session carries acknowledgements, which can only belong to another session.
    case acknowledgementsInInitialRequest

    public var code: ErrorCode {
        switch self {
        case .unknown: .shareSessionNotFound
        case .invalidEpoch: .invalidShareSessionEpoch
        case .limitReached: .shareSessionLimitReached
        case .acknowledgementsInInitialRequest: .invalidRequest
        }
    }
}

/// The share sessions of this broker (KIP-932). Within a session, requests list only added and removed partitions.
/// Kafka's class has the same name.
///
/// A session ends when the member or its connection closes it. The member's acquired records are then released.
public struct ShareSessionCache: Sendable {
    /// The session epoch of a request that opens a session.
    public static let firstEpoch: Int32 = 0
    /// The session epoch of a request that closes a session.
    public static let lastEpoch: Int32 = -1

    /// The maximum number of partitions in a share session that this broker does not know. Such partitions are kept
    /// because they may appear in the next metadata update.
    static let unknownPartitionsMax = 1000

    private struct Session {
        var epoch: Int32 = 1
        /// The number of fetches in this share session after the first. It determines how far the partition order is
        /// rotated.
        var rotation = 0
        var partitions: [PartitionKey] = []
        var known: Set<PartitionKey> = []
        let connection: UInt64

        mutating func add(_ more: [PartitionKey], _ exists: (PartitionKey) -> Bool) {
            var capacity = 0
            if !more.allSatisfy(exists) {
                capacity = ShareSessionCache.unknownPartitionsMax - partitions.count { !exists($0) }
            }
            for key in more where !known.contains(key) {
                if !exists(key) {
                    guard capacity > 0 else { continue }
                    capacity -= 1
                }
                known.insert(key)
                partitions.append(key)
            }
        }

        mutating func remove(_ some: [PartitionKey]) {
            let removed = Set(some).intersection(known)
            guard !removed.isEmpty else { return }
            known.subtract(removed)
            partitions.removeAll { removed.contains($0) }
        }
    }

    /// The maximum number of sessions (`group.share.max.share.sessions`).
    public var countMax: Int
    private var sessions: [ShareSessionKey: Session] = [:]
    private var members: [UInt64: [ShareSessionKey]] = [:]

    public init(countMax: Int) { self.countMax = countMax }

    public var count: Int { sessions.count }
    public var partitionCount: Int { sessions.values.reduce(0) { $0 + $1.partitions.count } }

    /// Opens a session, replacing any that the member already has, and returns its partitions.
    ///
    /// - Parameters:
    ///   - connection: The connection whose closing ends the session.
    ///   - exists: Returns whether the broker knows a partition. At most `unknownPartitionsMax` unknown ones are kept.
    public mutating func begin(
        _ member: ShareSessionKey, with partitions: [PartitionKey], on connection: UInt64,
        exists: (PartitionKey) -> Bool = { _ in true }
    ) throws(ShareSessionError) -> [PartitionKey] {
        remove(member)
        guard sessions.count < countMax else { throw .limitReached }
        var session = Session(connection: connection)
        session.add(partitions, exists)
        sessions[member] = session
        members[connection, default: []].append(member)
        return session.partitions
    }

    /// Validates and applies the next request of a session, and returns all of its partitions. The order rotates with
    /// each fetch, so that the first partition cannot starve the others by filling every response.
    public mutating func advance(
        _ member: ShareSessionKey, _ epoch: Int32, wantsRecords: Bool = true,
        adding more: [PartitionKey] = [], removing removed: [PartitionKey] = [],
        exists: (PartitionKey) -> Bool = { _ in true }
    ) throws(ShareSessionError) -> [PartitionKey] {
        guard let known = sessions[member]?.epoch else { throw .unknown }
        guard known == epoch else { throw .invalidEpoch }
        sessions[member]?.epoch = epoch == .max ? 1 : epoch + 1
        sessions[member]?.add(more, exists)
        sessions[member]?.remove(removed)
        if wantsRecords { sessions[member]?.rotation += 1 }
        let all = sessions[member]?.partitions ?? []
        guard all.count > 1, let rotation = sessions[member]?.rotation else { return all }
        let first = rotation % all.count
        return Array(all[first...] + all[..<first])
    }

    public func has(_ member: ShareSessionKey) -> Bool { sessions[member] != nil }

    /// Closes a member's session. Returns false if it had none.
    public mutating func end(_ member: ShareSessionKey) -> Bool { remove(member) }

    /// Removes the sessions of a closed connection and returns their members.
    public mutating func connectionClosed(_ connection: UInt64) -> [ShareSessionKey] {
        let removed = members[connection] ?? []
        for member in removed { remove(member) }
        return removed
    }

    @discardableResult
    private mutating func remove(_ member: ShareSessionKey) -> Bool {
        guard let session = sessions.removeValue(forKey: member) else { return false }
        members[session.connection]?.removeAll { $0 == member }
        if members[session.connection]?.isEmpty == true { members[session.connection] = nil }
        return true
    }
}
