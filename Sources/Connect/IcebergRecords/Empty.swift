// The sources of IcebergRecords replace this file.
