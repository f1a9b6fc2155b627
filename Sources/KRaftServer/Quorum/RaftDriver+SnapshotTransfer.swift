internal import Bytes
internal import LogStorage
internal import Model
internal import Ports
internal import Raft
internal import ServerCore
internal import Telemetry

/// Snapshot transfer from the leader to followers. Blocking disk I/O runs on the flusher thread.
extension RaftDriver {
    // MARK: Sending

    func replyWithSnapshot(
        _ token: Raft.RequestToken, _ response: Raft.Response.FetchSnapshotResponse,
        _ range: Range<Int64>
    ) {
        let (files, log) = (store.files, node.log)
        let bound = LoopBound(self, on: loop)
        flusher.perform {
            var bytes: SharedBytes?
            do throws(LogError) {
                let reader = try MetadataStore.reader(of: response.id, in: files)
                defer { reader.file.close() }
                if range.lowerBound <= reader.size {
                    bytes = try reader.read(at: range.lowerBound, count: range.count)
                }
            } catch {
                log.warn("snapshotReadFailed", ["snapshot": files.path(response.id), "cause": error])
            }
            let read = bytes
            bound.post { $0.give(read, token, response) }
        }
    }

    private func give(
        _ bytes: SharedBytes?, _ token: Raft.RequestToken,
        _ response: Raft.Response.FetchSnapshotResponse
    ) {
        if let bytes {
            reply(token, .fetchSnapshot(response), bytes)
            return
        }
        // The snapshot was deleted during the transfer. The follower starts over with a Fetch request.
        let refusal = Raft.Response.FetchSnapshotResponse(
            error: .snapshotNotFound, standing: response.standing, id: response.id)
        reply(token, .fetchSnapshot(refusal), .empty)
    }

    // MARK: Receiving

    func performDownload(_ effect: Raft.Effect) {
        do throws(LogError) {
            switch effect {
            case .beginSnapshot(let id): try store.beginDownload(id)
            case .writeSnapshot(_, let position, let bytes):
                try store.writeDownload(bytes, at: position)
            case .abandonSnapshot: try store.abandonDownload()
            case .installSnapshot: if store.isDownloading { install() }
            default: preconditionFailure("expected a snapshot effect")
            }
        } catch  where error.isNoSpace {
            giveUpDownload(error)
        } catch {
            fail("\(error)")
        }
    }

    /// Abandons the download and frees its space after the disk and the reserve have filled up.
    private func giveUpDownload(_ error: LogError) {
        do throws(LogError) {
            try store.abandonDownload()
            refuse("\(error)")
        } catch {
            fail("\(error)")
        }
    }

    /// Rejects the download. The follower fetches the snapshot again after a backoff.
    private func refuse(_ cause: String) {
        node.log.write(
            .warn, "snapshotRejected", peer: store.directory,
            ["directory": store.directory, "cause": cause])
        handleFirst { raft, now, effects in raft.snapshotRefused(now: now, &effects) }
    }

    /// Validates and syncs the downloaded snapshot on the flusher thread. The driver is suspended in the meantime.
    private func install() {
        let received = store.finishDownload()
        suspend()
        let files = store.files
        let bound = LoopBound(self, on: loop)
        flusher.perform {
            let outcome: Result<MetadataSnapshot, MetadataStoreError>
            do throws(MetadataStoreError) {
                outcome = .success(try MetadataStore.adopt(received, from: files))
            } catch {
                outcome = .failure(error)
            }
            bound.post { $0.adopted(outcome) }
        }
    }

    private func adopted(_ outcome: Result<MetadataSnapshot, MetadataStoreError>) {
        guard !isStopped else { return }
        switch outcome {
        case .success(let snapshot):
            do throws(LogError) {
                try store.backed { () throws(LogError) in
                    try store.log.truncateFully(andStartAt: snapshot.id.offset, now: loop.wallTime)
                }
            } catch {
                fail("\(error)")
                return
            }
            node.log.info(
                "snapshotInstalled",
                ["offset": snapshot.id.offset.rawValue, "records": snapshot.records.count])
            store.roomWanted = 0
            let (file, membership) = (snapshot.file, snapshot.membership)
            toldSnapshot(snapshot)
            handleFirst { raft, now, effects in
                raft.snapshotInstalled(file, membership: membership, now: now, &effects)
            }
        case .failure(.damaged(let path, let cause)): refuse("\(path) is corrupt: \(cause)")
        case .failure(.log(let error)) where error.isNoSpace: refuse("\(error)")
        case .failure(let error):
            fail("\(error)")
            return
        }
        resume()
    }
}
