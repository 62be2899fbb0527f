"""The options of sasl.jaas.config."""

import pytest

from yakt.kafka.jaas import jaas_options


@pytest.mark.parametrize(
    ("options", "password"),
    [
        ('password="new" /* password="old" */;', "new"),
        ('password="new"; // password="old"', "new"),
        ('password="new"; / password="old"', "new"),
        ('password="new"; /* password="old"', "new"),
        ('// it\'s password="old"\n password="new";', "new"),
        ('/* a "quote;\n password=old */ password="new" /**/ ;', "new"),
        ('password /* a */ = /* "old" */ "new";', "new"),
        ("password=new/*old*/;", "new"),
        ("password=new//old\r;", "new"),
        ('password="a//b" /* c */;', "a//b"),
        ("password='/*a*/\"';", '/*a*/"'),
        ('other="/*" password="a*/b";', "a*/b"),
        ('password="a\\"//b\\\\" // c\n;', 'a"//b\\'),
        ('password="a\\tb\\101\\q";', "a\tbAq"),
        ('"password"="";', ""),
    ],
)
def test_what_kafka_accepts_is_read_as_kafka_reads_it(options, password):
    assert jaas_options(f"a.Module required {options}")["password"] == password


@pytest.mark.parametrize(
    ("options", "password"),
    [
        ("password=a//b;", "a//b"),
        ("password=a/*b;", "a/*b"),
        ("password=//a;", "//a"),
        ("password=YQ/b==;", "YQ/b=="),
        ('password=a//b; // password="old"', "a//b"),
        ('password="new" // password="old";', "new"),
        ('password="a/*b" /* password="old" */', "a/*b"),
        ('password=/*"old"*/"new"', "new"),
        ('password=/*"old"*/;', None),
    ],
)
def test_what_kafka_refuses_is_still_read_without_its_comments(options, password):
    assert jaas_options(f"a.Module required {options}").get("password") == password
