"""The files of a new host. There is no image: a host reads the machine's /usr."""

import os
from pathlib import Path

from tests.machines import host as machine
from tests.machines.network import address

ADMIN = "admin"
NAMES = (ADMIN, "n1", "n2", "n3", "n4", "n5", *(f"b{number}" for number in range(1, 31)), "shop")
ADDRESSES = {name: address(number) for number, name in enumerate(NAMES, 1)}
OPERATOR_ID = 1000

_SECURE_PATH = "/usr/local/python:/sbin:/bin:/usr/sbin:/usr/bin"
"""Red Hat's, which lacks /usr/local/bin. Its first directory is added here, and has only links to the hosts' Python."""
_ETC = {
    "passwd": (
        "root:x:0:0::/root:/bin/bash\n"
        "sshd:x:100:65534::/run/sshd:/bin/false\n"
        "messagebus:x:101:101::/:/bin/false\n"
        f"operator:x:{OPERATOR_ID}:{OPERATOR_ID}::/home/operator:/bin/bash\n"
    ),
    "group": f"root:x:0:\nmessagebus:x:101:\noperator:x:{OPERATOR_ID}:\nnogroup:x:65534:\n",
    "shadow": "root:*:1::::::\noperator:*:1::::::\n",
    "hosts": "127.0.0.1 localhost\n" + "".join(f"{ADDRESSES[name]} {name}\n" for name in NAMES),
    "nsswitch.conf": "passwd: files\ngroup: files\nshadow: files\nhosts: files\n",
    "sudoers": f"Defaults secure_path={_SECURE_PATH}\nroot,operator ALL=(ALL) NOPASSWD: ALL\n",
    "pam.d/other": "".join(f"{kind} required pam_permit.so\n" for kind in ("auth", "account", "session")),
    "ssh/sshd_config": "HostKey /etc/ssh/host_key\nPasswordAuthentication no\nSubsystem sftp internal-sftp\n",
    "ssh/ssh_config": "KexAlgorithms curve25519-sha256\n",  # The default needs much more CPU time.
    "pip.conf": "[global]\nno-index = true\ndisable-pip-version-check = true\n",
}
# These units waste time, or would change the machine's kernel.
_MASKED = (
    "getty.target timers.target ldconfig.service "
    "systemd-{logind,binfmt,sysctl,modules-load,firstboot,journal-catalog-update}.service"
)
_PYTHON = r"""#!/bin/bash -e
# A new venv sees pip and the other packages of the tests, as there is no index.
[[ " $* " = *" -m venv "* && ${@: -1} != -* ]] || exec /usr/bin/python3 "$@"
/usr/bin/python3 "$@" --without-pip
cd "${@: -1}"
printf '%s\n' /srv/packages /usr/local/lib 'import shared_bytecode' > "$(echo lib/*/site-packages)/packages.pth"
printf '#!/bin/sh\nexec %s/bin/python -m pip "$@"\n' "$PWD" > bin/pip
chmod +x bin/pip
"""


def create_keys(keys):
    """The operator's key for ssh, and one that all hosts share."""
    keys.mkdir()
    for name in ("id_ed25519", "host_key"):
        machine.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", keys / name)
    (keys / "known_hosts").write_text(f"{','.join(NAMES)} {(keys / 'host_key.pub').read_text()}")


def create_root(root, keys):
    """`local` becomes the host's /usr/local."""
    files = {f"etc/{name}": text for name, text in _ETC.items()}
    files["etc/machine-id"] = f"{os.urandom(16).hex()}\n"
    files["local/bin/python3"] = _PYTHON
    files["local/lib/shared_bytecode.py"] = Path(__file__).with_name("shared_bytecode.py").read_text()
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)

    script = f"""
        chmod -R a+rX .; chmod 755 local/bin/python3
        mkdir local/python; ln -s ../bin/python3 ../bin/python3.11 local/python
        mkdir -p opt usr var/lib var/log/journal etc/ssl etc/systemd/system/multi-user.target.wants home/operator/.ssh
        mkdir -m 1777 var/tmp
        mkdir root # Everybody may enter it, because the checkout and the jars can be mounted below it.
        ln -s usr/{{bin,sbin,lib,lib64}} .
        cp -a /etc/{{alternatives,ld.so.cache,login.defs,python3*,java*}} etc
        cp /etc/os-release etc
        cp /etc/ssl/openssl.cnf etc/ssl

        cp -a {keys}/host_key etc/ssh
        cp -a {keys}/{{id_ed25519,known_hosts}} home/operator/.ssh
        cp {keys}/id_ed25519.pub home/operator/.ssh/authorized_keys
        chown -R {OPERATOR_ID}:{OPERATOR_ID} home/operator

        cd etc/systemd/system
        ln -s /lib/systemd/system/ssh.service multi-user.target.wants
        for unit in {_MASKED}; do ln -s /dev/null $unit; done
    """
    machine.run("bash", "-O", "nullglob", "-ec", script, cwd=root, umask=0o022)
