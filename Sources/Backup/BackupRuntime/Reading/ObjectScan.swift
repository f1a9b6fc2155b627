internal import BackupCore
internal import Model

/// A reader of consecutive objects of a chain. The scan reads ahead, and returns the objects in order.
package final class ObjectScan {
    /// The limits on the number and total size of the objects that are read ahead. A single object may exceed the size
    /// limit.
    private static let readAheadCountMax = 16
    private static let readAheadBytesMax: Int64 = 96 << 20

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
        remaining = sequences
        nextToRequest = sequences.lowerBound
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
            location.load(chain.name(sequence), chunks: filter) { [self] in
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
            then(.success(object))
        } catch {
            location.explain(error, at: chain.name(sequence)) { then(.failure($0)) }
        }
    }
}
