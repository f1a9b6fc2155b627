package import Controller
package import InternalRecords
internal import LogStorage
package import Metadata
package import Model
internal import Ports
internal import Raft
internal import ServerCore
internal import Telemetry

extension RaftDriver: MetadataLogWriter {
    package var quorumMembership: QuorumMembership {
        QuorumMembership(
            kraftVersion: raft.log.voters.kraftVersion, voters: raft.voters.voters.map(\.key.id),
            upgradeRejectionReason: raft.rejectionOfUpgrade(to: raft.log.voters.kraftVersion + 1)
                .map { $0.message ?? $0.error.name })
    }

    package func raiseKRaftVersion(to level: Int16) -> Result<Offset, ControllerError> {
        guard !isSuspended, !isStopped else { return .failure(ControllerDriver.notController) }
        precondition(!isRunning, "the listener must not append while effects are running")
        if let rejection = raft.rejectionOfUpgrade(to: level) {
            return .failure(
                ControllerError(rejection.error, rejection.message ?? rejection.error.name))
        }
        handleFirst { raft, now, effects in
            raft.raiseKRaftVersion(to: level, now: now, &effects)
        }
        guard raft.log.voters.kraftVersion == level else {
            return .failure(
                ControllerError(.kafkaStorageError, "The metadata log could not be written."))
        }
        return .success(store.log.logEndOffset - 1)
    }

    package func append(
        _ records: [MetadataRecord], versions: MetadataRecordVersions, in term: Term
    ) -> Offset? {
        do throws(ProposeError) {
            return try propose(records, versions: versions, in: term)
        } catch {
            node.log.info("metadataAppendFailed", ["cause": "\(error)"])
            return nil
        }
    }
}
