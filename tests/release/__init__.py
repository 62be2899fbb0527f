"""The runner behind `tools/test-release`."""
