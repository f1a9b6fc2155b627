package import BackupCore
package import Model
internal import TextFormats

/// A restore point and the chain that holds it.
package struct LocatedPoint: Sendable {
    package let point: RestorePoint
    package let chain: ChainListing

    /// The sequence numbers of the objects from which the point is restored.
    package var sequences: Range<Int64> { 0..<point.manifest.name.sequence + 1 }

    /// Returns the total size in bytes of the objects with the given sequence numbers.
    package func size(of sequences: Range<Int64>) -> Int64 {
        sequences.reduce(0) { $0 + chain.sizes[Int($1)] }
    }
}

extension BackupLocation {
    /// Reads the manifest of a chain's last object. If an object is missing, the chain ends before that object.
    package func head(of chain: ChainListing, then: @escaping Completion<ObjectManifest>) {
        let name = chain.name(max(0, Int64(chain.sizes.count) - 1))
        load(name) { result in
            switch result {
            case .success(let object): then(.success(object.manifest))
            case .failure(let error): explain(error, at: name) { then(.failure($0)) }
            }
        }
    }

    /// Rebuilds the state after an object, by applying all manifests from the preceding checkpoint on.
    package func state(
        after manifest: ObjectManifest, of chain: ChainListing,
        then: @escaping Completion<BackupState>
    ) {
        let sequence = manifest.name.sequence
        let scan = ObjectScan(sequence..<sequence + 1, of: chain, in: self)
        scan.next { result in then(result.map { _ in scan.coverage.state }) }
    }

    /// Reads all objects of a chain before the sequence number `end`, and checks their offsets and record batches.
    ///
    /// - Parameter onProgress: Receives the size in bytes of each object that has been checked.
    package func verify(
        _ chain: ChainListing, before end: Int64, onProgress: @escaping (Int64) -> Void,
        then: @escaping Completion<(coverage: OffsetCoverage, head: ObjectManifest?)>
    ) {
        let scan = ObjectScan(0..<end, of: chain, in: self, chunks: { _ in true })
        scan.checksBatches = true
        var head: ObjectManifest?
        scan.forEach { object throws(BackupError) in
            head = object.manifest
            onProgress(chain.sizes[Int(object.manifest.name.sequence)])
        } then: {
            then($0.map { (coverage: scan.coverage, head: head) })
        }
    }

    /// Finds the newest restore point that is not after `time`, or the newest restore point in the backup if `time` is
    /// nil. A time after the newest point or during an outage is rejected, because the backup may lack records that
    /// were written before that time.
    package func findPoint(at time: Timestamp?, then: @escaping Completion<LocatedPoint>) {
        listChains { result in
            guard case .success(let chains) = result else { return then(result.noValue()) }
            findPoint(at: time, in: chains[...], laterPoint: nil) { result in
                then(
                    Result { () throws(BackupError) in
                        let found = try result.get()
                        if let time { try found.point.checkIsRecent(at: time) }
                        return found
                    })
            }
        }
    }

    /// Searches `chains` for the restore point, starting with the newest chain.
    ///
    /// - Parameters:
    ///   - laterPoint: The time of the first restore point in the newer chains, which have already been searched.
    ///   - laterDamage: The reason why a newer chain has no readable restore point.
    private func findPoint(
        at time: Timestamp?, in chains: ArraySlice<ChainListing>, laterPoint: Timestamp?,
        laterDamage: BackupError? = nil, then: @escaping Completion<LocatedPoint>
    ) {
        guard let chain = chains.last else {
            let error = laterDamage?.naming(nearestPoint: laterPoint ?? .none)
            return then(.failure(error ?? noPoint(at: time, firstPoint: laterPoint)))
        }
        newestIntactManifest(of: chain) { head, damage in
            if let damage, !damage.isUnreadableObject { return then(.failure(damage)) }
            let newest = head?.newestPointTime ?? .none
            guard let head, head.pointCount > 0, time ?? newest >= head.firstPointTime else {
                let first = head.flatMap { $0.pointCount > 0 ? $0.firstPointTime : nil }
                return findPoint(
                    at: time, in: chains.dropLast(), laterPoint: first ?? laterPoint,
                    laterDamage: first == nil ? damage ?? laterDamage : nil, then: then)
            }
            // The requested point may be in an object that cannot be read.
            if let error = damage ?? laterDamage, time.map({ $0 > newest }) ?? true {
                return then(.failure(error.naming(nearestPoint: newest)))
            }
            if let time, time > newest, laterPoint == nil {
                let error = BackupError("\(time.iso8601) is after the end of the backup.")
                return then(.failure(error.naming(nearestPoint: newest)))
            }
            search(chain, for: time ?? newest, in: 0...head.newestPointSequence) { result in
                guard case .success(let found) = result, let time, time != found.point.time else {
                    return then(result)
                }
                checkClock(at: time, selects: found, upTo: head, then: then)
            }
        }
    }

    /// Fails if the backup's clock was set back after the selected point, and then passed `time` again. The backup
    /// cannot determine which readings were right, so the error names the point for each case.
    ///
    /// - Parameter head: The last object to consider. Each call examines the newest correction up to this object.
    private func checkClock(
        at time: Timestamp, selects found: LocatedPoint, upTo head: ObjectManifest,
        then: @escaping Completion<LocatedPoint>
    ) {
        let (chain, correction) = (found.chain, head.clockSetBackSequence)
        guard correction > found.point.manifest.name.sequence else { return then(.success(found)) }
        load(chain.name(correction)) { result in
            guard case .success(let first) = result else { return then(result.noValue()) }
            guard first.manifest.newestClockTime <= time else {
                return load(chain.name(correction - 1)) { result in
                    guard case .success(let earlier) = result else { return then(result.noValue()) }
                    checkClock(at: time, selects: found, upTo: earlier.manifest, then: then)
                }
            }
            let range = correction...head.newestPointSequence
            search(chain, for: time, by: \.newestClockTime, in: range) { result in
                guard case .success(let other) = result else { return then(result) }
                let error = BackupError(
                    "\(time.iso8601) is ambiguous, because the clock of the backup was set back. Pass --time "
                        + "\(other.point.time.iso8601) if the clock was right after that change, or --time "
                        + "\(found.point.time.iso8601) if the clock was right before that change.")
                then(.failure(error))
            }
        }
    }

    private func noPoint(at time: Timestamp?, firstPoint: Timestamp?) -> BackupError {
        guard let time, let firstPoint else {
            return BackupError(
                "\(url) has no restore point. Check the URL, or wait until `martlet backup run` has "
                    + "completed its first copy.")
        }
        return BackupError("\(time.iso8601) is before the start of the backup.")
            .naming(nearestPoint: firstPoint)
    }

    /// Finds the newest readable manifest whose sequence number is below `end`. `then` also receives `damage`, which is
    /// either the reason why the chain's next object cannot be read, or the failure of a request.
    package func newestIntactManifest(
        of chain: ChainListing, before end: Int64 = .max,
        then: @escaping (ObjectManifest?, _ damage: BackupError?) -> Void
    ) {
        var intact: ObjectManifest?
        var damage = chain.missingObject.map(BackupError.missing)
        var candidates = 0..<min(end, Int64(chain.sizes.count))
        // Try the last object first. If that object is unreadable, continue with a binary search, because many objects
        // may have a newer format.
        func examine(_ sequence: Int64) {
            guard !candidates.isEmpty else { return then(intact, damage) }
            load(chain.name(sequence)) { result in
                switch result {
                case .success(let object):
                    (intact, candidates) = (object.manifest, sequence + 1..<candidates.upperBound)
                case .failure(let error):
                    guard error.isUnreadableObject else { return then(nil, error) }
                    (damage, candidates) = (error, candidates.lowerBound..<sequence)
                }
                examine((candidates.lowerBound + candidates.upperBound) / 2)
            }
        }
        examine(candidates.upperBound - 1)
    }

    /// Adds advice to the error for an unreadable object. The advice names the newest restore point before that object,
    /// which may be in an earlier chain. The error is returned unchanged if it has another cause, or if the store fails
    /// during the search.
    func explain(_ error: BackupError, at name: ObjectName, then: @escaping (BackupError) -> Void) {
        guard error.isUnreadableObject else { return then(error) }
        func examine(_ chains: ArraySlice<ChainListing>) {
            guard let chain = chains.last else { return then(error.naming(nearestPoint: .none)) }
            let end = chain.number == name.chain ? name.sequence : .max
            newestIntactManifest(of: chain, before: end) { head, damage in
                guard damage?.isUnreadableObject ?? true else { return then(error) }
                guard let head, head.pointCount > 0 else { return examine(chains.dropLast()) }
                then(error.naming(nearestPoint: head.newestPointTime))
            }
        }
        listChains { result in
            guard case .success(let chains) = result else { return then(error) }
            examine(chains.prefix { $0.number <= name.chain })
        }
    }

    /// Uses binary search to find the last object whose newest point is not after `time`. A damaged object is treated
    /// as being after `time`, because no restore point after a damaged object can be restored.
    ///
    /// - Parameter key: The time by which the objects in `range` are ordered.
    private func search(
        _ chain: ChainListing, for time: Timestamp,
        by key: KeyPath<ObjectManifest, Timestamp> = \.newestPointTime,
        in range: ClosedRange<Int64>, then: @escaping Completion<LocatedPoint>
    ) {
        func examine(_ range: ClosedRange<Int64>, damage: BackupError?) {
            let middle = (range.lowerBound + range.upperBound + 1) / 2
            load(chain.name(middle)) { result in
                switch result {
                case .success(let object) where range.count == 1:
                    let manifest = object.manifest
                    if let damage, manifest[keyPath: key] != time {
                        return then(.failure(damage.naming(nearestPoint: manifest.newestPointTime)))
                    }
                    loadPoint(manifest.newestPointSequence, of: chain, then: then)
                case .success(let object) where object.manifest[keyPath: key] <= time:
                    examine(middle...range.upperBound, damage: damage)
                case .success: examine(range.lowerBound...middle - 1, damage: nil)
                case .failure(let error) where error.isUnreadableObject && range.count > 1:
                    examine(range.lowerBound...middle - 1, damage: error)
                case .failure(let error):
                    explain(error, at: chain.name(middle)) { then(.failure($0)) }
                }
            }
        }
        examine(range, damage: nil)
    }

    /// Loads the restore point of the object with this sequence number.
    package func loadPoint(
        _ sequence: Int64, of chain: ChainListing, then: @escaping Completion<LocatedPoint>
    ) {
        load(chain.name(max(sequence, 0))) { result in
            guard case .success(let object) = result else { return then(result.noValue()) }
            state(after: object.manifest, of: chain) { state in
                then(
                    Result { () throws(BackupError) in
                        LocatedPoint(
                            point: try RestorePoint(object.manifest, state.get()), chain: chain)
                    })
            }
        }
    }
}

extension Result {
    /// Converts a failed result to a result with another success type. The result must be a failure.
    func noValue<Other>() -> Result<Other, Failure> {
        map { _ in preconditionFailure("only a failure can be converted") }
    }
}
