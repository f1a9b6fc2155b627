internal import Bytes
internal import LogDirectories
public import LogIntegrity
public import Ports

extension ManifestHead {
    /// Reads the head of a log's manifest. `directory` is the log's directory. Returns nil if the log has no valid
    /// manifest.
    public static func read(in directory: String, on fileSystem: any FileSystem) throws(FileError)
        -> ManifestHead?
    {
        guard case .success(let head) = try decodeFile(in: directory, on: fileSystem) else {
            return nil
        }
        return head
    }

    /// Throws if the log's manifest file in `directory` has a valid checksum but an unknown format version.
    ///
    /// Log recovery must not replace such a file. The manifest may contain the information that the log has lost
    /// records, and replacing the file would erase that information.
    static func rejectUnknownVersion(in directory: String, on fileSystem: any FileSystem)
        throws(LogError)
    {
        let result = try onDisk { () throws(FileError) in
            try decodeFile(in: directory, on: fileSystem)
        }
        guard case .failure(.unsupportedVersion(let version)) = result else { return }
        throw .corruptFile(
            path: PathName.join(directory, ManifestFile.name),
            reason:
                "another Martlet version wrote this manifest in the unknown format \(version). Start the "
                + "node with that version")
    }

    /// Reads and decodes the head of the log's manifest file in `directory`. The file stores two copies of the head.
    /// Returns nil if the file is missing, or if neither copy has a valid checksum.
    private static func decodeFile(in directory: String, on fileSystem: any FileSystem)
        throws(FileError) -> Result<ManifestHead, DecodeError>?
    {
        let path = PathName.join(directory, ManifestFile.name)
        guard fileSystem.exists(path) else { return nil }
        let bytes = try fileSystem.open(path, .read).read(at: 0, count: ProtectedBlock.size)
        return ProtectedBlock.decode(bytes).map { block in
            Result { () throws(DecodeError) in try ManifestHead(decoding: block.payload) }
        }
    }
}
