package import InternalRecords
package import Metadata

/// The SCRAM credentials in the cluster metadata, by user and mechanism.
package typealias ScramCredentials = PersistentMap<ScramCredentialKey, UserScramCredentialRecord>
