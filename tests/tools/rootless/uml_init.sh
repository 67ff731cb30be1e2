# PID 1 of the test machine that uml.py boots: uml_init.sh DIRECTORY
set -eu
[ $$ = 1 ] || { echo "This runs only as PID 1 of User-Mode Linux." >&2; exit 1; }
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
alias mount="mount --no-mtab" # /run is read-only at first
results=$1 shared=$(dirname "$1")

mount -t proc proc /proc
mountpoint -q /dev || mount -t devtmpfs dev /dev
mount -t tmpfs tmpfs /mnt
mkdir /mnt/disk /mnt/root
mount -o noinit_itable /dev/ubda /mnt/disk
cd /mnt/disk
mkdir -p upper/usr/lib work
mkdir -m 1777 tmp
# Debian's kernel has modules; labkit's has none.
if [ -d "/usr/lib/uml/modules/$(uname -r)" ]; then
    mkdir /mnt/lib
    ln -s /usr/lib/uml/modules /mnt/lib/modules
    modprobe -d /mnt overlay
    ln -s /usr/lib/uml/modules upper/usr/lib/modules
fi
mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work overlay /mnt/root

# A lab's overlay mounts cannot have their upper directory on an overlay, so /tmp is on the disk.
# The directory with the copy of the tree may be below /tmp, and must stay visible.
cd /mnt/root
mkdir "/mnt/shared"
mount --bind "./$shared" /mnt/shared
mount --bind /mnt/disk/tmp tmp
mkdir -p "./$shared"
mount --move /mnt/shared "./$shared"
mount -t hostfs -o "$results" hostfs "./$results"
mount -t proc -o nosuid,nodev,noexec proc proc
mount -t sysfs -o nosuid,nodev,noexec sysfs sys
mount -t cgroup2 -o nosuid,nodev,noexec,nsdelegate cgroup2 sys/fs/cgroup
mount -t tmpfs -o nosuid,nodev,mode=755 tmpfs run
mount --bind /dev dev
mkdir dev/pts dev/shm run/host
mount -t devpts -o ptmxmode=666,mode=620,gid=5 devpts dev/pts
mount -t tmpfs -o nosuid,nodev tmpfs dev/shm
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin
ln -s fd/1 dev/stdout
ln -s fd/2 dev/stderr
# Not chroot, in which the kernel creates no user namespaces.
pivot_root . run/host
umount --lazy /run/host
mount --make-rshared /

ulimit -n 524288
hostname laptop
echo "127.0.1.1 laptop" >>/etc/hosts
ip link set lo up
if [ -e /sys/class/net/vec0 ]; then
    ip address add 198.19.128.100/24 dev vec0
    ip link set vec0 up
    ip route add default via 198.19.128.2
    rm -f /etc/resolv.conf
    echo "nameserver 198.19.128.3" >/etc/resolv.conf
fi

status=0
sh "$results/command" </dev/null >"$results/stdout" 2>"$results/stderr" || status=$?
echo $status >"$results/status"
exec /usr/bin/python3 -c 'import ctypes; ctypes.CDLL(None).reboot(0x4321FEDC)' # power off
