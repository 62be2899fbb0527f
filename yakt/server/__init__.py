"""Runs one node as a process: assembles its parts, and runs them until SIGTERM or Ctrl-C."""
