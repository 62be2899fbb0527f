"""Derives the settings files after a task, and keeps the user's edits in them. Pure."""
