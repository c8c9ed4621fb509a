#!/usr/bin/env bash
# Installs the packages on a bare Debian with a real systemd, in namespaces of their own, and tries to
# break the service. Reports every check and goes on. Wants root, cgroup v2, debootstrap and lintian.
#
# Tests what scripts/package.sh left in PAGI_PACKAGES (target/packages); with PAGI, packages that binary
# first. The Debian root is downloaded once; it and the last run's journal are in target/interop/install.
# shellcheck disable=SC2016 # Commands in single quotes are for the guest's shell.
set -euo pipefail
umask 022
root=$(cd "$(dirname "$0")/../.." && pwd)
target=${CARGO_TARGET_DIR:-$root/target}
packages=${PAGI_PACKAGES:-$target/packages}
work=$(realpath -m "$target/interop/install")
guest=$work/guest
failures=0

fail() { echo "$*" >&2; exit 1; }

# check TITLE COMMAND...: reports the command's last line, or more where it fails.
check() {
    local status
    # Not in an `if`, where a failing step would not end the command.
    set +e
    (set -e; "${@:2}") >"$work/said" 2>&1
    status=$?
    set -e
    if [ "$status" = 0 ]; then
        echo "ok    $1$(tail -n 1 "$work/said" | sed 's/^\s*/: /')"
    else
        echo "FAIL  $1"
        tail -n 20 "$work/said" | sed 's/^/        /'
        failures=$((failures + 1))
    fi
}

# eventually SECONDS COMMAND...: waits until the command succeeds.
eventually() {
    local deadline=$((SECONDS + $1)) said
    until said=$("${@:2}" 2>&1); do
        [ "$SECONDS" -lt "$deadline" ] || fail "not within $1 s: ${*:2}: $said"
        sleep 0.2
    done
}

# The guest

download_debian() {
    [ ! -d "$work/debian" ] || return 0
    rm -rf --one-file-system "$work/partial"
    # Its mounts end with the namespace, even if it is interrupted.
    unshare --mount debootstrap --variant=minbase --include=systemd,dbus,libpam-systemd,busybox \
        bookworm "$work/partial" >"$work/debootstrap.log" 2>&1 || fail "see $work/debootstrap.log"
    rm "$work"/partial/var/cache/apt/archives/*.deb
    mv "$work/partial" "$work/debian"
}

# Becomes the guest's first process, as https://systemd.io/CONTAINER_INTERFACE asks.
# The kernel's settings are read-only there, and the host's disks, clock and modules out of reach.
become_init() {
    mount --bind "$1" "$1"
    cd "$1"
    mount -t proc proc proc
    mount --bind -o ro proc/sys proc/sys
    mount -t sysfs -o ro sysfs sys
    mount --bind "$2" sys/fs/cgroup
    mount -t tmpfs -o mode=755 tmpfs dev
    cp -a /dev/{null,zero,full,random,urandom,tty} dev
    pivot_root . mnt
    hash -r
    umount --lazy /mnt
    exec setpriv --bounding-set -sys_module,-sys_time,-sys_rawio,-mknod,-syslog,-audit_control,-audit_read \
        env -i container=pagi-test /lib/systemd/systemd
}

enter() {
    timeout --foreground 200 nsenter --target "$init" --all env -i PATH=/usr/sbin:/usr/bin "$@" </dev/null
}
as_root() { enter bash -eo pipefail -c "$1"; }
as_user() {
    enter setpriv --reuid 1000 --regid 1000 --clear-groups env -C /home/anna HOME=/home/anna USER=anna \
        XDG_RUNTIME_DIR=/run/user/1000 PATH=/home/anna/.local/bin:/usr/bin bash -eo pipefail -c "$1"
}

boot() {
    local hierarchy
    hierarchy=$(findmnt -nf -t cgroup2 -o TARGET) || fail "this test needs cgroup v2"
    rm -rf --one-file-system "$guest"
    cp -a "$work/debian" "$guest"
    cp -R "$packages" "$guest/srv/release"
    echo 'nameserver 127.0.0.1' >"$guest/etc/resolv.conf"
    chroot "$guest" useradd --create-home --uid 1000 anna
    cgroup=$(mktemp -d "$hierarchy/pagi-test.XXXXXX")
    chmod 755 "$cgroup"
    trap shut_down EXIT
    (
        echo "$BASHPID" >"$cgroup/cgroup.procs"
        exec unshare --mount --pid --net --uts --ipc --cgroup --kill-child \
            bash -ec "$(declare -f become_init)"'; become_init "$@"' - "$guest" "$cgroup"
    ) </dev/null >"$work/boot.log" 2>&1 &
    (eventually 30 pgrep -P $! -x systemd) || fail "systemd did not start: $(cat "$work/boot.log")"
    init=$(pgrep -P $!)
    eventually 60 as_root 'loginctl enable-linger anna'
    eventually 60 as_user 'systemctl --user is-active default.target'
    as_root 'systemd-run --quiet busybox httpd -f -p 8099 -h /srv/release'
    as_root 'ln -s busybox /usr/bin/wget'
    eventually 30 as_user 'wget -O /dev/null http://127.0.0.1:8099/SHA256SUMS'
}

shut_down() {
    if [ -n "${init:-}" ]; then as_root journalctl >"$work/journal.log" || true; fi
    kill -KILL "${init:-$!}" 2>/dev/null || true
    wait
    eventually 30 find "$cgroup" -depth -type d -delete
    rm -rf --one-file-system "$guest"
}

# Installing

start_node() {
    as_user "${1:-} pagi up >/tmp/node.log 2>&1 & echo \$! >/tmp/node.pid"
    trap stop_node EXIT
    eventually 60 as_user 'grep "^ready in" /tmp/node.log || ! kill -0 "$(cat /tmp/node.pid)"'
    grep -q '^ready in' "$guest/tmp/node.log" || fail "$(cat "$guest/tmp/node.log")"
}

stop_node() {
    as_user 'kill "$(cat /tmp/node.pid)" 2>/dev/null || true'
    eventually 60 as_user '[ ! -e "/proc/$(cat /tmp/node.pid)" ]'
    as_user 'rm -rf /tmp/node.* .local/share/pagi'
}

answers() { as_user 'pagi ask --quiet "What is 12 * (3 + 4)?"' | grep -w 84; }

# first_goal COMMAND...: installs with the command, starts a new node and asks it.
first_goal() {
    local start took
    start=$(date +%s%3N)
    "$@"
    start_node
    answers
    took=$(($(date +%s%3N) - start))
    echo "$took ms"
    [ "$took" -lt 60000 ]
}

is_static() {
    local said
    # ldd calls any file that is no program "not a dynamic executable".
    as_user "$1 --version"
    said=$(as_user "ldd $1 2>&1") || true
    echo "$said"
    [[ $said =~ 'statically linked'|'not a dynamic executable' ]]
}

has_help() {
    as_user "cd $1; ls man/man1/pagi{,-ask}.1* zsh/*/_pagi fish/*/pagi.fish >/dev/null
        . bash-completion/completions/pagi; complete -p pagi >/dev/null"
}

refuses_damage() {
    as_user 'cp -R /srv/release /tmp/damaged; for each in /tmp/damaged/*.tar.gz; do echo >>"$each"; done
        if sh /tmp/damaged/install.sh 2>/tmp/refusal; then exit 1; fi
        grep -q "wrong checksum" /tmp/refusal; [ ! -e .local/bin/pagi ]'
}

system_files() { as_root 'find / -xdev \( -path /home -o -path /tmp -o -path /var/log \) -prune -o -print | sort'; }

deb_leaves_nothing() {
    as_root 'dpkg --remove pagi' >/dev/null
    system_files | diff "$work/files-before" -
}

# resolves MODULE: with that NSS module alone, the node reaches a "model server" named in /etc/hosts.
resolves() {
    echo '127.0.0.77 model.test' >>"$guest/etc/hosts"
    echo "hosts: $1" >"$guest/etc/nsswitch.conf"
    as_user 'busybox nc -l -p 8098 -e sh -c "head -n 1 >/tmp/node.request" >/dev/null 2>&1 &'
    start_node 'PAGI_LLM_URL=http://model.test:8098/v1 PAGI_LLM_MODEL=any'
    # The goal fails either way; what counts is that its request arrives.
    as_user 'pagi ask "Say hello" || true; grep -q HTTP/1 /tmp/node.request'
    echo "the request arrived"
}

# The service

property() { as_user "systemctl --user show pagi --value -p $1"; }
runs_anew() {
    # The process is read first: the old one may end between the two readings.
    local pid
    pid=$(property MainPID)
    [ "$pid" != 0 ] && [ "$pid" != "$1" ] && [ "$(property SubState)" = running ]
}
remembers() { as_user 'pagi memory search backup' | grep Mondays; }

installs_service() {
    as_user 'pagi service install --memory-max 3G'
    eventually 60 runs_anew 0
    as_user 'pagi service status; pagi ask "Remember that the backup runs on Mondays"'
    remembers
    local settings
    settings="$(property Type), watchdog $(property WatchdogUSec), at most $(property MemoryMax) bytes"
    echo "$settings"
    [ "$settings" = "notify, watchdog 1min, at most $((3 << 30)) bytes" ]
}

fed_since() { [ "$(property WatchdogTimestampMonotonic)" -gt "$1" ]; }

survives_reexec() {
    local pid
    runs_anew 0
    pid=$(property MainPID)
    as_root 'systemctl daemon-reexec'
    as_user 'systemctl --user daemon-reexec'
    eventually 30 runs_anew 0
    eventually 90 fed_since "$(property WatchdogTimestampMonotonic)"
    remembers
    [ "$(property MainPID)" = "$pid" ]
    echo "the same process, and it feeds the watchdog"
}

# survives COMMAND: after root's command, in which $pid is the node, a new one runs and has its memory.
survives() {
    local pid start=$SECONDS
    runs_anew 0
    pid=$(property MainPID)
    as_root "pid=$pid; $1"
    eventually 240 runs_anew "$pid"
    remembers
    answers
    echo "back after $((SECONDS - start)) s, memory kept"
}

survives_update() {
    local pid
    pid=$(property MainPID)
    as_user 'did=$(pagi update publish .local/bin/pagi 99.0.0 | grep -o "did:key:.*")
        pagi update trust "$did"; pagi update apply' >/dev/null
    eventually 90 fed_since "$(property WatchdogTimestampMonotonic)"
    remembers
    [ "$(property MainPID)" = "$pid" ]
    echo "the new build feeds the watchdog"
}

removes_service() {
    local pid
    runs_anew 0
    pid=$(property MainPID)
    as_user 'pagi service remove' >/dev/null
    eventually 30 as_user "[ ! -e /proc/$pid ]"
    [ "$(property LoadState)" = not-found ]
    as_user '[ -d .local/share/pagi ]; ! find .config -name "pagi.service*" | grep .'
}

[ "$(id -u)" = 0 ] || fail "run this as root"
for tool in debootstrap lintian; do command -v $tool >/dev/null || fail "install $tool"; done
mkdir -p "$work"
exec 9>"$work/lock"
flock -n 9 || fail "this test is running already"
if [ -n "${PAGI:-}" ]; then
    packages=$work/packages
    PAGI_PACKAGES=$packages "$root/scripts/package.sh" >/dev/null
fi
[ -f "$packages/SHA256SUMS" ] || fail "run scripts/package.sh first, or set PAGI"
download_debian
boot

check "the guest has no compiler and no pagi" as_user '! command -v cargo rustc cc pagi'
check "checksums" as_user 'cd /srv/release; sha256sum --check --quiet SHA256SUMS'
check "deb: lintian" lintian --allow-root --profile debian --fail-on error,warning "$packages"/*.deb
system_files >"$work/files-before"
check "deb: first answer within 60 s" first_goal as_root 'dpkg --install /srv/release/*.deb'
check "deb: static" is_static /usr/bin/pagi
check "deb: man pages and completions" has_help /usr/share
check "deb: removal leaves nothing" deb_leaves_nothing

check "script: refuses a damaged archive" refuses_damage
check "script: first answer within 60 s" first_goal \
    as_user 'wget -qO- http://127.0.0.1:8099/install.sh | sh -s http://127.0.0.1:8099'
check "script: static" is_static .local/bin/pagi
check "script: man pages and completions" has_help .local/share
check "a model server over HTTP needs no CA certificates" \
    start_node 'PAGI_LLM_URL=http://127.0.0.1:8098/v1 PAGI_LLM_MODEL=any'
install -D -m 644 {,"$guest"}/etc/ssl/certs/ca-certificates.crt
check "names: /etc/hosts" resolves files
check "names: /etc/hosts, though nsswitch.conf names only a missing module" resolves missing
cp "$work/debian/etc/nsswitch.conf" "$guest/etc"

check "service: install" installs_service
check "script: installs over a running node" as_user 'sh /srv/release/install.sh >/dev/null'
check "service: daemon-reexec" survives_reexec
check "service: restart of the user manager" survives 'systemctl restart user@1000'
check "service: an update" survives_update
check "service: kill -9" survives 'kill -KILL $pid'
check "service: SIGSTOP" survives 'kill -STOP $pid'
check "service: the watchdog acted just that once" \
    as_root '[ "$(journalctl | grep -c "pagi.service: Watchdog timeout")" = 1 ]'
check "script: no removal while the service needs it" as_user '! sh /srv/release/install.sh --remove 2>/dev/null'
check "service: remove" removes_service
check "script: removal leaves only the data" as_user 'sh /srv/release/install.sh --remove >/dev/null
    [ -d .local/share/pagi ]; ! find .local -path "*pagi*" | grep -v "^.local/share/pagi"'

[ "$failures" = 0 ] || fail "$failures checks failed; the guest's journal is $work/journal.log"
