public import ClientCore
internal import Model
internal import Wire
internal import WireMessages

/// A request to change the finalized level of a feature (KIP-584).
public struct FeatureUpdate: Hashable, Sendable {
    /// The upgrade type, which states whether the caller accepts a downgrade and metadata loss. Raw values are the
    /// values in the wire protocol.
    public enum Kind: Int8, Sendable {
        case upgrade = 1
        case safeDowngrade = 2
        case unsafeDowngrade = 3
    }

    public let feature: String
    public let level: Int16
    public let kind: Kind

    public init(_ feature: String, to level: Int16, _ kind: Kind) {
        self.feature = feature
        self.level = level
        self.kind = kind
    }
}

extension Admin {
    /// Raises or lowers finalized feature levels atomically. Returns one result per update, in input order. A result's
    /// `failure` is nil if the update was applied or, with `validateOnly`, passed validation.
    public func updateFeatures(
        _ updates: [FeatureUpdate], validateOnly: Bool = false
    ) async throws(ClientError) -> [(update: FeatureUpdate, failure: ClientError?)] {
        try await retrying("updating features") {
            remaining throws(ClientError) -> [(update: FeatureUpdate, failure: ClientError?)] in
            var request = UpdateFeaturesRequest()
            request.timeoutMs = LoopAdmin.serverTimeout(remaining)
            request.validateOnly = validateOnly
            request.featureUpdates = updates.map { update in
                UpdateFeaturesRequest.FeatureUpdateKey(
                    feature: update.feature, maxVersionLevel: update.level,
                    upgradeType: update.kind.rawValue)
            }
            let response = try await send(
                request, to: .controller,
                versions: 1...UpdateFeaturesRequest.validVersions.upperBound, within: remaining
            ).message
            let whole = ClientError.rejected(response.errorCode, message: response.errorMessage)
            guard response.errorCode == .none else {
                if whole.isRetriable { throw whole }
                return updates.map { ($0, whole) }
            }
            return updates.map { update in
                let result = response.results.first { $0.feature == update.feature }
                guard let result, result.errorCode != .none else { return (update, nil) }
                return (update, .rejected(result.errorCode, message: result.errorMessage))
            }
        }
    }
}
