public import Model
public import Ports

/// The empty file `<topic>-<partition>` in a future log whose directory name has a shortened topic. After a crash in
/// the swap, this file is the only source of the name under which the startup must promote the future log.
public enum FutureLogName {
    /// Durably creates the file in the log at `path`, if the partition needs it. Blocks on disk I/O.
    public static func write(
        _ partition: TopicPartition, in path: String, on fileSystem: any FileSystem
    ) throws(LogError) {
        guard LogDirectoryName.isShortened(partition) else { return }
        try onDisk { () throws(FileError) in
            try fileSystem.createMarkerFile(partition.description, in: path)
        }
    }

    /// Returns the partition of the future log at `path`, or nil if the directory's name is not shortened. Blocks on
    /// disk I/O.
    static func read(in path: String, on fileSystem: any FileSystem) throws(LogError)
        -> TopicPartition?
    {
        guard PathName.name(of: path).utf8.count == LogDirectoryName.lengthMax else { return nil }
        for entry in try onDisk({ () throws(FileError) in try fileSystem.list(path) }) {
            if case .log(let partition) = LogDirectoryName(entry.name),
                LogDirectoryName.isShortened(partition)
            {
                return partition
            }
        }
        return nil
    }
}
