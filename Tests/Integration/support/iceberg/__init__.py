"""Readers, catalogs, faults and other engines for the tests of the Iceberg sink."""
