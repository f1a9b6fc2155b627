public import LogDirectories
internal import Model
public import Ports
internal import Records

extension OfflineHandOver {
    /// Rewrites the leader epoch checkpoint of the closed metadata log in `directory` if the checkpoint contradicts the
    /// epochs in the log's record batches. Returns true if the file has changed. Blocks on disk I/O.
    ///
    /// A node does not sync this checkpoint immediately, so a power loss can leave an outdated file, which Apache Kafka
    /// would trust. This method changes no segment, because only Raft may truncate the metadata log.
    public static func repairEpochCheckpoint(in directory: String, on fileSystem: any FileSystem)
        throws(LogError) -> Bool
    {
        let file = LeaderEpochFile(in: directory, on: fileSystem)
        var stored = LeaderEpochCache()
        do throws(LogError) {
            stored = LeaderEpochCache(try file.read() ?? [])
        } catch .corruptFile {
            // Treat a corrupt checkpoint file like a missing file. `stored` stays empty, so the code below rewrites the
            // file if the log has any record batch.
        } catch {
            throw error
        }
        var (repaired, isContradicted) = (stored, false)
        var end: Offset?
        try ReadOnlyLog(in: directory, on: fileSystem).forEachBatch { batch in
            // Stop at the first offset gap, because recovery truncates the metadata log there.
            guard end ?? batch.baseOffset == batch.baseOffset else { return false }
            if end == nil { repaired.truncateEnd(at: batch.baseOffset) }
            end = batch.nextOffset
            repaired.assign(batch.header.partitionLeaderEpoch, at: batch.baseOffset)
            if stored.entries.isEmpty || !matchesEpochCache(batch.header, stored) {
                isContradicted = true
            }
            return true
        }
        guard isContradicted else { return false }
        try onDisk { () throws(FileError) in try file.write(repaired.entries, isDurable: true) }
        return true
    }
}
