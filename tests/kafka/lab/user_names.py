"""Random rules for user names, and what Kafka and YAKt make of them."""

import subprocess
from pathlib import Path
from random import Random
from typing import NamedTuple

from yakt.net.kerberos_rules import doubtful_kerberos_rules, user_of
from yakt.net.principal_rules import doubtful_rules, mapped_name

_TOKENS = r"""
    a b A é É k ß 1 - & && ] [ [^ ^ $ . , } { # ( ) | * + ? {2} {1,2} {,2} \. \\ \- \Q \E \Qa.\E \d \D \w \W \s \S \h \H
    \v \V \R \b \B \A \z \Z \n \r \e \cJ \x61 \x{e9} \u0041 \0141 \012 \141 \1 \11 \k<n> \uD83D\uDE00 a-z A-Z à-ÿ [a-z]
    [^a] [a[b]] [^a[b]] [\w&&[^a]] [[:alpha:]] \p{Lower} \P{Alpha} \p{Punct} \p{Lt} \pZ (?i) (?-i) (?iu) (?s) (?m) (?d)
    (?x) (?u: (?i: (?<n> (?P<n> (?<= (?<! .* (.*) (.)
"""
_CHARACTERS = "aaabbAB1_-&.[]^: #éÉkßẞ\u212a\n\r\v\x85\xa0\u2028\u0301😀"
_QUANTIFIERS = ("?", "*", "+", "?", "*", "+", "{2}", "{0,2}", "{1,2}", "{2,}")
_GROUPS = ("(",) * 8 + ("(?:",) * 4 + ("(?>", "(?=", "(?!", "(?<=", "(?<!")
_REPLACEMENTS = ("$0", "$1", "$2", "$3", "$12", "$01", "$0001", "${n}", r"\$", r"\\", r"\n", "é", "1")


class Case(NamedTuple):
    kind: str
    rules: str
    name: str


EXAMPLES = [
    (r"\QA.COM\E", "A.COM AxCOM", "<A.COM> AxCOM"),
    (r"\Qa.\E+|\Q(*", "a..a(*", "<a..>a<(*>"),
    (r"[\Qa-c\E]", "b-", "b<->"),
    (r"\\Q?|a.", "ab", "<ab>"),
    ("[a[0-9]]+", "a1]", "<a1>]"),
    ("[^a[b]]", "abc", "ab<c>"),
    ("[a-z&&[^b]]", "ab&", "<a>b&"),
    ("[[:alpha:]]", "b:", "b<:>"),
    (r"[]\w-.]+", "a-.]+", "<a-.]>+"),
    (".+", "a\rb\x85c\u2028", "<a>\r<b>\x85<c>\u2028"),
    ("(?d).+", "a\r\n", "<a\r>\n"),
    ("a$", "a\r\n", "<a>\r\n"),
    (r"a\Z", "a\n", "<a>\n"),
    (r"a\z", "a\n", "a\n"),
    ("(?m)^", "a\rb\n", "<>a\r<>b\n"),
    (r"\v\h\R", "\n\xa0\r", "<\n\xa0\r>"),
    (r"\0101\x{42}\e\cA\uD83D\uDE00\N{DIGIT ONE}", "AB\x1b\x01😀1", "<AB\x1b\x01😀1>"),
    (r"(?<n>a)\k<n>\101", "aaa01 aaA", "<aaa01> aaA"),
    ("(a(?i)b)c", "aBc ABc aBC", "<aBc> ABc aBC"),
    ("(?i)é|(?u)ö|[à-â]", "ÉÖÁ", "É<Ö><Á>"),
    (r"(?u:\w)", "aé", "<a>é"),
    (r"(?U)\b\w+", "aé-", "<aé>-"),
    ("(?x) [a b] + # c", "ab a", "<ab> <a>"),
    (r"\p{Lu}\p{Alpha}\PL", "Éa1Éé1", "<Éa1>Éé1"),
    ("(?<=^|ab?)c", "cabcbc", "<c>ab<c>bc"),
    ("(?<!a|bb)c", "acbbc bc", "acbbc b<c>"),
    ("(?:ab?c)*+a", "aca", "<aca>"),
    (r"(\w*(?:-|$)){2}c", "a-b-c", "<a-b-c>"),
    (r"\ba\b", "a é a\u0301", "<a> é a\u0301"),
]
"""A pattern, a text, and the text with Java's matches in angle brackets."""


def marking(pattern, text):
    """The case whose user is the text with all matches in angle brackets."""
    return Case("kerberos", f"RULE:[1:$1]s/{pattern}/<$0>/g", f"{text}@HOME")


def users_in_kafka(release, cases):
    """The user of each case; "" if it has none, and None if its rules are refused."""
    lines = "".join(" ".join(field.encode().hex() for field in case) + "\n" for case in cases)
    command = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{release.jars}/*", Path(__file__).parent / "UserNames.java"]
    output = subprocess.check_output(command, input=lines, text=True)
    return [None if line == "!" else bytes.fromhex(line).decode() for line in output.splitlines()]


def user_in_yakt(case):
    """None if the rules are refused, or get a warning."""
    doubts = doubtful_rules if case.kind == "certificate" else doubtful_kerberos_rules
    try:
        if any(doubts(case.rules)):
            return None
        if case.kind == "certificate":
            return mapped_name(case.rules, case.name)
        return user_of(case.rules, case.name, "HOME")
    except ValueError:
        return None


def random_cases(seed, rule_count):
    random = Random(seed)
    for _ in range(rule_count):
        is_nested = random.random() < 0.5
        pattern = _nested(random, 2) if is_nested else _tokens(random)
        replacement = random.choice(("<$0>", "<$1>", "<$2>") if is_nested else ("<$0>",))
        if random.random() < 0.1:
            replacement = "".join(random.choices(_REPLACEMENTS, k=2))
        case = random.choice(("", "", "L", "U"))
        kind, rules, realm = random.choice(
            [
                ("certificate", f"RULE:{pattern}/{replacement}/{case},DEFAULT", ""),
                ("certificate", f"RULE:.*?(?:{pattern})(.*)/{replacement}/{case},DEFAULT", ""),
                ("kerberos", f"RULE:[1:$1]s/{pattern}/{replacement}/g{case}", "@HOME"),
                ("kerberos", f"RULE:[1:$1](.*)s/{pattern}/{replacement}/{case},DEFAULT", "@HOME"),
            ]
        )
        for size in (1, 1, 2, 2, 3, 4, 5, 7):
            yield Case(kind, rules, "".join(random.choices("aabbc" if is_nested else _CHARACTERS, k=size)) + realm)


def _tokens(random):
    """A pattern that tries the syntax, and is often malformed."""
    text = "".join(random.choices([*_TOKENS.split(), " ", " "], k=random.randint(1, 4)))
    flags = random.choice(("", "", "", "(?i)", "(?iu)", "(?x)", "(?m)"))
    return flags + random.choice((text, text, f"({text})", f"[{text}]", f"[^{text}]"))


def _nested(random, depth):
    """A pattern that tries backtracking."""
    text = ""
    for _ in range(random.choice((1, 1, 2, 2, 3))):
        if depth and random.random() < 0.55:
            text += random.choice(_GROUPS) + _nested(random, depth - 1) + ")"
        else:
            text += random.choice(("a", "b", ".", "[ab]") * 4 + ("^", "$", r"\1", r"\b"))
        if random.random() < 0.45:
            text += random.choice(_QUANTIFIERS) + random.choice(("", "", "", "?", "+"))
        if random.random() < 0.15:
            text += "|"
    return text
