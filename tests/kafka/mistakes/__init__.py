"""One table of mistakes in a broker's file, which is run with pretended brokers and with real ones."""
