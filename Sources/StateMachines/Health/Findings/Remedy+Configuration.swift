internal import Model

/// The remedies for a node's configuration file and its machine, which `martlet doctor --config` checks.
extension Remedy {
    package static func correctSetting(_ name: String, allowed: String? = nil) -> Remedy {
        .keepingData(
            "correct \(name) in the configuration file"
                + (allowed.map { "; it must be \($0)" } ?? ""))
    }

    package static func removeSetting(_ name: String) -> Remedy {
        .keepingData("correct \(name) in the configuration file, or remove the setting")
    }

    package static func raiseReplicationFactor(_ factor: String, orLower minimum: String) -> Remedy
    {
        .keepingData("raise \(factor), or lower \(minimum)")
    }

    package static let advertiseResolvableName = keepingData(
        "set advertised.listeners to a name that clients and the other nodes resolve")

    package static let freePort = keepingData(
        "stop the process that uses the port, or choose another port in listeners")

    package static let correctKeyStores = keepingData(
        "correct the ssl.* settings, or the files that these settings name")

    package static let checkStoreAsBroker = keepingData(
        "check the location of the object store, and run this command with the broker's credentials"
    )

    package static let correctControllerAddresses = keepingData(
        "correct the addresses of the controllers, or correct log.dirs")

    // MARK: Directories

    package static let mountDisk = keepingData(
        "if the node has run before, mount or repair its disk, or correct log.dirs")

    /// Returns the remedy that formats a node's new log directories.
    ///
    /// - Parameter file: The path of the node's configuration file, or nil if the path is not known.
    package static func formatDirectories(of file: String? = nil) -> Remedy {
        .keepingData(
            "if the node or the disk is new, format the directory with the ID that martlet cluster cluster-id "
                + "prints, or for a new cluster with an ID from martlet storage random-uuid; a controller of an "
                + "existing dynamic quorum also needs --no-initial-controllers, and must not use --standalone",
            run: "martlet storage format -t CLUSTER_ID --ignore-formatted "
                + Identifier(file ?? "FILE").formattedAsShellOption("config"))
    }

    package static let correctDirectoryOwner = keepingData(
        "correct log.dirs or node.id, or mount the node's own disk")
}
