public import Model

/// One entry of a ListGroups response.
public struct GroupListing: Equatable, Sendable {
    static let classicType = "classic"
    static let consumerType = "consumer"
    static let shareType = "share"
    static let streamsType = "streams"

    public let id: Identifier
    public let protocolType: Identifier
    public let state: String
    public let type: String
}
