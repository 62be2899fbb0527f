"""Answers read requests from an image and its changes: lists, histories, explanations. Writes nothing. Pure."""
