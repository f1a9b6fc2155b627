package import Configuration
internal import Controller
package import Replication

extension NodeConfiguration {
    /// The timing parameters of this broker's lease.
    package var leaseTiming: LeadershipLease.Timeouts {
        LeadershipLease.Timeouts(
            longest: min(brokerSessionTimeout, ControllerSettings.leaseMax),
            quorumFetchTimeout: quorumFetchTimeout,
            confirmationAgeMax: ControllerSettings.confirmationAgeMax,
            heartbeatInterval: heartbeatInterval,
            connectionGrace: ControllerSettings.connectionGrace,
            activationGrace: ControllerSettings.activationGrace)
    }
}
