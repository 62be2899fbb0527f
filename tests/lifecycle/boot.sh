# The first process of a host, in new namespaces: boot.sh ROOT SHARED READ_ONLY_DIRECTORY...
# It ends when its input is closed, and the kernel then ends the host's other processes.
set -e
cd "$1"
shared=$2
shift 2
mkdir -p dev etc/systemd/system etc/ssl home/operator mnt opt proc run var/lib var/log
mkdir -m 1777 tmp
cp -a /etc/alternatives /etc/ld.so.cache /etc/login.defs /etc/python3* etc
cp -a /etc/ssl/openssl.cnf etc/ssl
find /etc -maxdepth 1 -name 'java*' -exec cp -a {} etc \;
echo root:x:0:0::/home/operator:/bin/bash > etc/passwd
echo root:x:0: > etc/group
echo 'hosts: files' > etc/nsswitch.conf

for directory in /usr /bin /sbin /lib* "$@"; do
    mkdir -p ".$directory"
    mount --bind -o ro "$directory" ".$directory"
done
mount --bind local-bin usr/local/bin
mount --bind "$shared" mnt
mount --rbind /dev dev
mount -t proc proc proc

# The machine's own /proc has the id by which other hosts know this process.
read -r pid _ < /proc/self/stat
exec chroot . bash -c "echo $pid; read -r"
