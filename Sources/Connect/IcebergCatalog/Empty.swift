// The sources of IcebergCatalog replace this file.
