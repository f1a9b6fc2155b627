package import Configuration
internal import Controller
package import Replication

extension NodeConfiguration {
    /// True if no-op records are written at least once per check-quorum timeout (1.5 times the quorum fetch timeout). A
    /// deposed controller then attempts a write before that timeout expires.
    package var hasFrequentNoOps: Bool {
        noOpInterval > .zero && noOpInterval <= quorumFetchTimeout * 3 / 2
    }

    /// The timing parameters of this broker's lease.
    package var leaseTiming: LeadershipLease.Timeouts {
        // Without no-op records, only the check-quorum timeout reveals to a controller that it was deposed.
        let check = quorumFetchTimeout * 3 / 2
        return LeadershipLease.Timeouts(
            longest: min(brokerSessionTimeout, ControllerSettings.leaseMax),
            quorumFetchTimeout: quorumFetchTimeout,
            idleMax: noOpInterval > .zero ? min(noOpInterval, check) : check,
            heartbeatInterval: heartbeatInterval,
            connectionGrace: ControllerSettings.connectionGrace,
            activationGrace: ControllerSettings.activationGrace)
    }
}
