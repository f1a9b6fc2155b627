// `import Client` also provides the configurations, records and errors that `ClientCore` declares.
@_exported public import ClientCore
