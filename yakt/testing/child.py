"""The entry point of `yakt.testing.process`, which postpones garbage collection before that module is imported."""

from yakt.console.startup import long_lived_objects

if __name__ == "__main__":
    with long_lived_objects():
        from yakt.testing.process import main
    main()
