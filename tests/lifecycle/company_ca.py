"""A company's own CA, whose files lie in the administrator's home directory."""

_NEW_KEY = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"


def create(admin):
    admin.run(f"{_NEW_KEY} -subj '/CN=Company CA' -days 3650 -keyout company-ca.key -out company-ca.pem")


def issue(admin, name, *, subject=None, days=365):
    """Write NAME.key and NAME.crt. The certificate is also valid for the host of that name."""
    extensions = f"-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:{name}"
    admin.run(
        f"{_NEW_KEY} -CA company-ca.pem -CAkey company-ca.key -subj {subject or f'/CN={name}'} -days {days} "
        f"{extensions} -keyout {name}.key -out {name}.crt"
    )
