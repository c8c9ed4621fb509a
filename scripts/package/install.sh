#!/bin/sh
# Installs pagi on Linux or macOS, without root. Nothing happens before the last line, so a download of
# this script that breaks off does no harm.
set -eu

# Filled in when a release is packaged.
release='@URL@'

usage() {
    cat <<'END'
Usage: sh install.sh [--prefix DIR] [FOLDER | URL]
       sh install.sh [--prefix DIR] --remove

  FOLDER | URL   where SHA256SUMS and the archives are
                 [default: beside this script, else the release it belongs to]
  --prefix DIR   install into DIR/bin and DIR/share [default: ~/.local]
  --remove       remove what was installed; keys and memory stay
END
}

fail() { printf 'install.sh: %s\n' "$*" >&2; exit 1; }
has() { command -v "$1" >/dev/null; }

# Brings a file of the release into $work.
fetch() {
    case $from in
        http://* | https://*)
            if has curl; then
                curl -fsSL --proto-redir "=https,${from%%:*}" --retry 2 -o "$work/$1" "$from/$1"
            elif has wget; then
                wget -q -O "$work/$1" "$from/$1"
            else
                fail "downloading needs curl or wget. Install one, or name a folder that holds the release."
            fi
            ;;
        *) cp -- "$from/$1" "$work/$1" ;;
    esac || fail "cannot get $from/$1. Check the folder or address."
}

# Fetches this machine's archive, checks it, and unpacks it into $work/new.
unpack() {
    platform=$(uname -sm | sed 's/Linux/linux/; s/Darwin/macos/; s/arm64/aarch64/; s/ /-/')
    fetch SHA256SUMS
    line=$(grep -E "^[0-9a-f]{64}  pagi-[0-9A-Za-z.+-]+-$platform\.tar\.gz\$" "$work/SHA256SUMS" | tail -n 1)
    [ -n "$line" ] || fail "$from has no pagi for $platform. Build it from source, as the README says."
    archive=${line##* }
    fetch "$archive"
    if has sha256sum; then
        sum=$(sha256sum <"$work/$archive")
    elif has shasum; then
        sum=$(shasum -a 256 <"$work/$archive")
    else
        fail "checking the archive needs sha256sum or shasum. Install one."
    fi
    [ "${sum%% *}" = "${line%% *}" ] || fail "$archive has the wrong checksum. Download it again."
    mkdir "$work/new"
    tar -xzof "$work/$archive" -C "$work/new" --strip-components 1
}

# Removes the files below the prefix that standard input names.
remove_files() {
    while read -r file; do rm -f "$prefix/$file"; done
}

install_pagi() {
    if [ -z "$from" ] && [ -f "$0" ] && grep -qs '  pagi-' "$(dirname "$0")/SHA256SUMS"; then
        from=$(dirname "$0")
    fi
    from=${from:-$release}
    case $from in '' | @*) fail "name the folder or URL that holds the release." ;; esac
    # Not in /tmp, where some systems run no programs; and from here a rename replaces a running one.
    { mkdir -p "$prefix" && work=$(mktemp -d "$prefix/.pagi-install.XXXXXX"); } ||
        fail "cannot write to $prefix. Choose another folder with --prefix."
    trap 'rm -rf "$work"' EXIT
    trap 'exit 1' HUP INT TERM
    unpack
    version=$("$work/new/bin/pagi" --version) ||
        fail "this pagi does not run here. Build it from source, as the README says."

    (cd "$work/new" && find bin share -type f) >"$work/list"
    while read -r file; do
        mkdir -p "$prefix/${file%/*}"
        mv -f "$work/new/$file" "$prefix/$file"
    done <"$work/list"
    # What only the version before had.
    if [ -f "$list" ]; then grep -vxFf "$work/list" "$list" | remove_files; fi
    mv -f "$work/list" "$list"

    echo "Installed $version as $prefix/bin/pagi."
    if [ "$(command -v pagi)" != "$prefix/bin/pagi" ]; then
        echo "Put it on your path, now and in your shell's profile:"
        echo "  export PATH=\"$prefix/bin:\$PATH\""
    fi
    echo "Start it with 'pagi up', or at every login with 'pagi service install'."
}

remove_pagi() {
    [ -f "$list" ] || fail "this script installed nothing in $prefix. Name the folder with --prefix."
    if grep -qsF "$prefix/bin/pagi" "${XDG_CONFIG_HOME:-$HOME/.config}/systemd/user/pagi.service" \
        "$HOME"/Library/LaunchAgents/*pagi*.plist; then
        fail "a service still starts this pagi. Run 'pagi service remove' first."
    fi
    remove_files <"$list"
    rm "$list"
    rmdir "${list%/*}"
    echo "Removed pagi from $prefix. Keys and memory are kept."
}

main() {
    prefix=$HOME/.local from='' action=install_pagi
    while [ $# -gt 0 ]; do
        case $1 in
            --prefix) [ -n "${2:-}" ] || fail "--prefix needs a folder."; prefix=$2; shift ;;
            --remove) action=remove_pagi ;;
            -h | --help) usage; return ;;
            -*) usage >&2; exit 2 ;;
            *) from=${1%/} ;;
        esac
        shift
    done
    case $prefix in /*) prefix=${prefix%/} ;; *) prefix=$PWD/${prefix%/} ;; esac
    list=$prefix/share/doc/pagi/installed-files
    "$action"
}

main "$@"
