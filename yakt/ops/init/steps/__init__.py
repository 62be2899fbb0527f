"""The steps that `yakt init` prints. Pure."""
