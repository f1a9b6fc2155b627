internal import Model
internal import Ports

/// The state with which one TLS context watches its key store and trust store.
struct TLSStoreWatch: Sendable {
    var renewal: RenewalWatch
    /// The most recently requested TLS settings. These settings may not be in effect, because the TLS context may have
    /// rejected their key store or trust store.
    private(set) var settings: TLSSettings
    let report: @Sendable (TLSReloadResult) -> Void

    init(
        _ settings: TLSSettings, content: Int, report: @escaping @Sendable (TLSReloadResult) -> Void
    ) {
        (renewal, self.settings, self.report) = (
            RenewalWatch(contentHash: content), settings, report
        )
    }

    mutating func loadAttempted(_ settings: TLSSettings, _ result: TLSReloadResult) {
        self.settings = settings
        let isRejected = if case .rejected = result { true } else { false }
        renewal.loadAttempted(isRejected: isRejected)
    }
}
