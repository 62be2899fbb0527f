"""Password authentication: checks passwords, and tracks the logins that depend on them."""
