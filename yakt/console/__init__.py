"""What all commands share at a terminal: options, output, tables and advice. It sends single lines too."""
