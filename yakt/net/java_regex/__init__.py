"""Translates the patterns of `java.util.regex`, which Kafka's rules for user names have, for Python's `re`. Pure.

The two look alike, but the same text can mean different things: `[a[b]]`, `\\v`, and even `.` and `$`. So a pattern is
parsed as Java's documentation of `Pattern` describes it, and written again with no flag and no predefined class left.
A pattern without an exact translation is left to Python if Python accepts it, and its `doubts` then become warnings.
`tests/kafka/real/test_same_users.py` compares the results with Kafka's.

`pattern.py` is the entry. `parser.py` reads the structure, `characters.py` whatever matches one character, and
`pieces.py` joins the translations.
"""
