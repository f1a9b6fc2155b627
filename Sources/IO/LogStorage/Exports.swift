// `import LogStorage` also provides `LogError`, `ReplicaHealth` and the other declarations of these modules.
@_exported public import Journaling
@_exported public import LogDirectories
@_exported public import LogIntegrity
