"""The support code of the differential test of settings."""
