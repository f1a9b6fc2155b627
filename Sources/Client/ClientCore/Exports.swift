// `import ClientCore` also provides the configurations, records and errors that `ClientModel` declares.
@_exported public import ClientModel
