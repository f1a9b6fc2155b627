public import InternalRecords
public import Metadata

/// The SCRAM credentials in the cluster metadata, by user and mechanism.
public typealias ScramCredentials = PersistentMap<ScramCredentialKey, UserScramCredentialRecord>
