"""A guest's second disk as a node's data disk, which can be late or missing after a boot."""

from tests.machines.guest import SECOND_DISK


class DataDisk:
    def __init__(self, guest, mount_point):
        self.guest = guest
        self.mount_point = mount_point

    def install(self):
        self.guest.run(f"mkdir -p {self.mount_point}")
        self.mount()

    def mount(self):
        self.guest.run(f"mount {SECOND_DISK} {self.mount_point}")

    def announce(self):
        """Let systemd see the device. It then mounts a disk that is in fstab."""
        self.guest.run(f"udevadm trigger {SECOND_DISK}")

    def look(self, command):
        """Run a command for which alone the disk is mounted."""
        return self.guest.run(f"unshare --mount sh -ec 'mount {SECOND_DISK} {self.mount_point}; {command}'")

    def prepare_boot(self, fstab_options):
        """Put the disk into fstab, or take it out if the options are None."""
        lines = [line for line in self.guest.run("cat /etc/fstab").splitlines() if not line.startswith(SECOND_DISK)]
        if fstab_options:
            lines.append(f"{SECOND_DISK} {self.mount_point} ext4 {fstab_options} 0 0")

        # In the worst case, the directory under the disk is empty, and the node can write to it.
        self.guest.run(f"""unshare --mount sh -ec '
            mount --bind / /mnt
            find /mnt{self.mount_point} -mindepth 1 -delete
            chown --reference={self.mount_point} /mnt{self.mount_point}'""")
        self.guest.write("/etc/fstab", "\n".join([*lines, ""]))
