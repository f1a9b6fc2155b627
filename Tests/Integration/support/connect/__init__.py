"""Connect workers, connectors and the servers that connectors use."""
