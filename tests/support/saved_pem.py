"""The forms in which people save PEM files, and which Kafka's loader accepts."""

import re
import textwrap

SAVED_FORMS = {
    "indented": lambda text: textwrap.indent(text, "    "),
    "tabs": lambda text: textwrap.indent(text, "\t"),
    "one line": lambda text: text.replace("\n", " "),
    "CRLF": lambda text: text.replace("\n", "\r\n"),
    "CR": lambda text: text.replace("\n", "\r"),
    "BOM": lambda text: "\N{BYTE ORDER MARK}" + text,
    "empty lines": lambda text: text.replace("\n", " \n\n"),
    "bag attributes": lambda text: text.replace("-----BEGIN", "Bag Attributes\n    friendlyName: Müller\n-----BEGIN"),
    "header": lambda text: re.sub(r"(BEGIN.*\n)", r"\1Comment: renewed\n", text),
    "no padding": lambda text: text.replace("=", ""),
    "four dashes": lambda text: text.replace("-----", "----"),
}
