"""What all tests with real processes share. cluster-tests/README.md shows how to write such a test."""
