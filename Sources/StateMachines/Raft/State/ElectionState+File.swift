public import Model
internal import TextFormats

/// The format of the `quorum-state` file: one line of JSON, as Kafka writes it. Data version 0 is used with
/// kraft.version 0 (static voters, no directory ids), and data version 1 with kraft.version 1.
extension ElectionState {
    /// An error in decoding a `quorum-state` file.
    public enum FileError: Error, Equatable {
        case malformed(String)
        case missing(String)
        case outOfRange(String)
        case unsupportedVersion(Int64)
    }

    /// Returns the file's contents. Only version 0 lists `voters`, and it stores no directory id. An absent leader or
    /// vote is encoded as `-1`.
    public func encoded(dataVersion: Int16, voters: [BrokerID]) -> String {
        let leaderID = leader?.rawValue ?? -1
        let votedID = voted?.id.rawValue ?? -1
        guard dataVersion > 0 else {
            let list = voters.map { "{\"voterId\":\($0.rawValue)}" }.joined(separator: ",")
            return "{\"clusterId\":\"\",\"leaderId\":\(leaderID),\"leaderEpoch\":\(term.rawValue),"
                + "\"votedId\":\(votedID),\"appliedOffset\":0,\"currentVoters\":[\(list)],"
                + "\"data_version\":0}"
        }
        let directory = voted?.directoryID ?? .zero
        return "{\"leaderId\":\(leaderID),\"leaderEpoch\":\(term.rawValue),\"votedId\":\(votedID),"
            + "\"votedDirectoryId\":\"\(directory)\",\"data_version\":1}"
    }

    /// Decodes either data version. Unknown fields are ignored.
    public init(decoding text: String) throws(FileError) {
        let values = try QuorumStateFields(parsing: text)
        guard let version = try values.integer("data_version") else {
            throw .missing("data_version")
        }
        guard version == 0 || version == 1 else { throw .unsupportedVersion(version) }

        let leaderID = try values.int32("leaderId", default: -1)
        let termValue = try values.int32("leaderEpoch", default: -1)
        let votedID = try values.int32("votedId", default: -1)
        var directory = DirectoryID.zero
        if let text = values.json["votedDirectoryId"]?.string {
            guard let uuid = UUID(text) else { throw .outOfRange("votedDirectoryId") }
            directory = DirectoryID(uuid)
        }
        guard termValue >= 0 else { throw .outOfRange("leaderEpoch") }
        self.init(
            term: Term(termValue), leader: leaderID >= 0 ? BrokerID(leaderID) : nil,
            voted: votedID >= 0 ? ReplicaKey(BrokerID(votedID), directory) : nil)
    }
}

/// The top-level fields of a `quorum-state` file.
private struct QuorumStateFields {
    let json: JSONValue

    init(parsing text: String) throws(ElectionState.FileError) {
        let options = JSONValue.ParseOptions(depthMax: 8, allowsDuplicateNames: false)
        do { json = try JSONValue(parsing: text, options: options) } catch {
            throw .malformed(error.description)
        }
    }

    /// Returns nil if the field is absent or is not a number. Throws if the number is not a plain 64-bit integer.
    func integer(_ name: String) throws(ElectionState.FileError) -> Int64? {
        guard let number = json[name]?.number else { return nil }
        guard let value = Int64(number.text) else { throw .malformed("\(name) is not an integer") }
        return value
    }

    func int32(_ name: String, default none: Int32) throws(ElectionState.FileError) -> Int32 {
        guard let value = try integer(name) else { return none }
        guard let narrow = Int32(exactly: value), narrow >= -1 else { throw .outOfRange(name) }
        return narrow
    }
}

extension ElectionState.FileError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .malformed(let detail): "malformed: \(detail)"
        case .missing(let field): "\(field) is missing"
        case .outOfRange(let field): "\(field) is out of range"
        case .unsupportedVersion(let version): "unsupported version \(version)"
        }
    }
}
