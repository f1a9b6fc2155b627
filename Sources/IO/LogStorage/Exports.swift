// `import LogStorage` also provides `LogError` and the other declarations of `LogDirectories`.
@_exported public import LogDirectories
