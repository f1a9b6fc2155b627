internal import Controller
internal import KRaftServer
internal import Model
internal import RequestDispatch
internal import WireMessages

/// The handler for UpdateFeatures (v0 to v2), which changes finalized feature levels (KIP-584). It runs on the active
/// controller and applies either all updates or none. The Raft layer writes an upgrade of `kraft.version` (KIP-853)
/// after the other updates have committed.
///
/// - v1: adds the upgrade type and validate-only mode (KIP-778).
/// - v2: omits the per-feature results (KIP-1022).
enum UpdateFeaturesHandler {
    static let errorPrefix =
        "The update failed for all features since the following feature had an error: "

    static func handle(
        _ request: UpdateFeaturesRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (UpdateFeaturesResponse) -> Void
    ) {
        // As in Kafka, the last update counts for a feature that the request lists twice.
        let updates = request.featureUpdates.lastOfEach(\.feature).map { update(of: $0, version) }
        let quorum = driver.quorumMembership
        let timeout = Duration(timeoutMs: request.timeoutMs)
        driver.execute(commitTimeout: timeout) { (controller, _) throws(ControllerError) in
            try controller.updateFeatures(
                updates, validateOnly: request.validateOnly, quorum: quorum)
        } completion: { outcome in
            guard case .success(let level?) = outcome else {
                return completion(response(outcome.rejection, to: request, version))
            }
            driver.raiseKRaftVersion(to: level, commitTimeout: timeout) {
                completion(response($0, to: request, version))
            }
        }
    }

    private static func update(
        of key: UpdateFeaturesRequest.FeatureUpdateKey, _ version: Int16
    ) -> FeatureUpdate {
        let kind: FeatureUpdate.Kind? =
            version == 0
            ? (key.allowDowngrade ? .safeDowngrade : .upgrade)
            : FeatureUpdate.Kind(rawValue: key.upgradeType)
        return FeatureUpdate(key.feature, to: key.maxVersionLevel, kind)
    }

    private static func response(
        _ rejection: ControllerError?, to request: UpdateFeaturesRequest, _ version: Int16
    ) -> UpdateFeaturesResponse {
        var response = UpdateFeaturesResponse(errorMessage: nil)
        if let rejection {
            response.errorCode = rejection.code
            let reason = rejection.message ?? rejection.code.name
            response.errorMessage =
                rejection.code == .invalidUpdateVersion ? errorPrefix + reason : reason
            return response
        }
        guard version < 2 else { return response }
        response.results = request.featureUpdates.map {
            UpdateFeaturesResponse.UpdatableFeatureResult(
                feature: $0.feature, errorMessage: ErrorCode.none.name)
        }
        return response
    }
}
