"""The web console, its API and a browser."""
