"""Disks, logs, tiered storage and backups."""
