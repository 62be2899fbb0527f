"""What tests in several directories share: clusters of real processes."""
