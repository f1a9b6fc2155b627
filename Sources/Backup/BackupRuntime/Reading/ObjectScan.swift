internal import BackupCore
internal import Model

/// A reader of consecutive objects of a chain. The scan reads ahead, and returns the objects in order.
///
/// Every scan checks that no offset is missing, so a restore rejects the same holes as `backup verify`. For that check,
/// the scan also reads the manifests from the preceding checkpoint on.
package final class ObjectScan {
    /// The limits on the number and total size of the objects that are read ahead. A single object may exceed the size
    /// limit.
    private static let readAheadCountMax = 16
    private static let readAheadBytesMax: Int64 = 96 << 20

    /// Whether the scan also checks the record batches of the chunks that it reads.
    var checksBatches = false
    /// The result of checking the objects up to the last returned object.
    private(set) var coverage = OffsetCoverage()
    private let firstReturned: Int64
    private let location: BackupLocation
    private let chain: ChainListing
    private let filter: BackupLocation.ChunkFilter
    private var remaining: Range<Int64>
    private var nextToRequest: Int64
    private var readAheadBytes: Int64 = 0
    private var loaded: [Int64: Result<LoadedObject, BackupError>] = [:]
    private var waiter: BackupLocation.Completion<LoadedObject?>?
    private var chainID: UUID?

    /// - Parameter sequences: The sequence numbers of the objects to read. All these objects must precede the chain's
    ///   first missing object.
    package init(
        _ sequences: Range<Int64>, of chain: ChainListing, in location: BackupLocation,
        chunks filter: @escaping BackupLocation.ChunkFilter = { _ in false }
    ) {
        self.location = location
        self.chain = chain
        self.filter = filter
        firstReturned = sequences.lowerBound
        nextToRequest = OffsetCoverage.checkpoint(before: firstReturned)
        remaining = sequences.isEmpty ? sequences : nextToRequest..<sequences.upperBound
    }

    /// Returns the next object, or nil after the last object. The error for a damaged object names the newest restore
    /// point before that object.
    package func next(then: @escaping BackupLocation.Completion<LoadedObject?>) {
        guard !remaining.isEmpty else { return then(.success(nil)) }
        waiter = then
        readAhead()
        deliver()
    }

    /// Passes each remaining object to `body`, and stops at the first error.
    func forEach(
        _ body: @escaping (LoadedObject) throws(BackupError) -> Void,
        then: @escaping BackupLocation.Completion<Void>
    ) {
        next { [self] result in
            do throws(BackupError) {
                guard let object = try result.get() else { return then(.success(())) }
                try body(object)
                forEach(body, then: then)
            } catch {
                then(.failure(error))
            }
        }
    }

    private func readAhead() {
        while nextToRequest < remaining.upperBound,
            nextToRequest - remaining.lowerBound < Self.readAheadCountMax,
            readAheadBytes < Self.readAheadBytesMax
        {
            let sequence = nextToRequest
            nextToRequest += 1
            readAheadBytes += chain.sizes[Int(sequence)]
            let isReturned = sequence >= firstReturned
            let selection: BackupLocation.ChunkFilter = { [filter] in isReturned && filter($0) }
            location.load(chain.name(sequence), chunks: selection) { [self] in
                loaded[sequence] = $0
                deliver()
            }
        }
    }

    private func deliver() {
        let sequence = remaining.lowerBound
        guard let then = waiter, let result = loaded.removeValue(forKey: sequence) else { return }
        waiter = nil
        remaining.removeFirst()
        readAheadBytes -= chain.sizes[Int(sequence)]
        do throws(BackupError) {
            let object = try result.get()
            guard object.manifest.chainID == chainID ?? object.manifest.chainID else {
                throw .corrupt(object.manifest.name, "it belongs to another backup")
            }
            chainID = object.manifest.chainID
            try coverage.check(object.manifest, chunks: checksBatches ? object.chunks : [])
            guard sequence >= firstReturned else { return next(then: then) }
            then(.success(object))
        } catch {
            location.explain(error, at: chain.name(sequence)) { then(.failure($0)) }
        }
    }
}
