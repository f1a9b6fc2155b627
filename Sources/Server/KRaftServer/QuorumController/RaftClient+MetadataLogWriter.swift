package import Controller
package import InternalRecords
package import Metadata
package import Model
internal import Ports
internal import Raft
internal import Telemetry

extension RaftClient: MetadataLogWriter {
    package var logEndOffset: Offset { appendQueue.nextOffset }

    package var quorumMembership: QuorumMembership {
        let raft = raft
        return QuorumMembership(
            kraftVersion: raft.log.voters.kraftVersion, voters: raft.voters.voters.map(\.key.id),
            upgradeRejectionReason: raft.rejectionOfUpgrade(to: raft.log.voters.kraftVersion + 1)
                .map { $0.message ?? $0.error.name })
    }

    package func confirmLeadership(
        in term: Term, since time: Instant, _ completion: @escaping (Bool) -> Void
    ) {
        let raft = raft
        guard raft.term == term, let confirmedAt = raft.confirmedAt, confirmedAt >= time else {
            let done = onMetadataLoop(completion)
            return driver.post { $0.confirmLeadership(in: term, since: time, done) }
        }
        if confirmedAt < loop.now - RaftDriver.confirmationRenewalAge {
            driver.post {
                $0.handle { raft, now, effects in raft.requestConfirmation(now: now, &effects) }
            }
        }
        completion(true)
    }

    package func raiseKRaftVersion(
        to level: Int16, _ completion: @escaping (Result<Offset, ControllerError>) -> Void
    ) {
        let done = onMetadataLoop(completion)
        driver.post { done($0.raiseKRaftVersion(to: level)) }
    }

    package func append(
        _ records: [MetadataRecord], versions: MetadataRecordVersions, in term: Term,
        at firstOffset: Offset?
    ) -> Offset? {
        do throws(ProposeError) {
            return try propose(records, versions: versions, in: term, at: firstOffset)
        } catch {
            log.write(.info, "metadataAppendFailed", peer: "controller", ["cause": "\(error)"])
            return nil
        }
    }
}

extension RaftDriver {
    fileprivate func raiseKRaftVersion(to level: Int16) -> Result<Offset, ControllerError> {
        guard !isSuspended, !isStopped, raft.isLeader else {
            return .failure(ControllerDriver.notController)
        }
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
        return .success(raft.log.voters.latestOffset)
    }
}
