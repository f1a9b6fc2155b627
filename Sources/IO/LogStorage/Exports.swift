// `import LogStorage` also provides `LogError`, `ReplicaHealth` and the other declarations of these two modules.
@_exported public import LogDirectories
@_exported public import LogIntegrity
